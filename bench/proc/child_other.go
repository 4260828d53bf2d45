//go:build !linux

package proc

import "syscall"

// childAttr is as on Linux, but without the parent-death signal, so a harness that gets SIGKILL
// leaves its children behind.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
