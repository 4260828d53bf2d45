//go:build !linux

package socket

import "syscall"

func hasGivenUp(syscall.RawConn, bool) bool { return false }
