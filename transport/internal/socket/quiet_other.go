//go:build !unix

package socket

import "net"

// Quiet reports whether a connection is open and nothing has come that was not read. It cannot tell
// on this system, and returns true.
func Quiet(net.Conn) bool { return true }
