//go:build !linux

package proc

import "syscall"

// childAttr is as on Linux, but for the parent-death signal: a harness that is killed with -9
// leaves its children behind.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
