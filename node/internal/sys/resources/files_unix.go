//go:build unix

package resources

import "syscall"

// openFiles returns how many files this process may open. Go raises the soft limit to the hard
// limit at startup.
func openFiles() int64 {
	var l syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l) != nil {
		return 0
	}
	return int64(min(l.Cur, 1<<40)) // without a limit it is the largest number
}
