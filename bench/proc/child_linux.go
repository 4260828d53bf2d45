package proc

import "syscall"

// childAttr puts the child into a process group of its own, so that a Ctrl-C in the terminal does
// not reach it, and has the kernel kill it when the harness dies.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
