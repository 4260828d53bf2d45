package snapshot

import (
	"bytes"
	"os"
	"strconv"
	"syscall"
)

// lockHolder returns the process that has locked a file, or 0 if the system does not say.
func lockHolder(path string) int {
	var st syscall.Stat_t
	if syscall.Stat(path, &st) != nil {
		return 0
	}
	locks, err := os.ReadFile("/proc/locks")
	if err != nil {
		return 0
	}
	return findHolder(locks, st.Ino)
}

// findHolder finds the process in lines like
//
//	1: FLOCK  ADVISORY  WRITE 1717 fe:00:745853 0 EOF
//
// It compares only the inode, because file systems such as btrfs and overlay show callers another
// device. If several processes have locked files with this inode, it returns 0.
func findHolder(locks []byte, inode uint64) (pid int) {
	end := []byte(":" + strconv.FormatUint(inode, 10))
	for line := range bytes.Lines(locks) {
		f := bytes.Fields(line)
		if len(f) < 6 || string(f[1]) != "FLOCK" || !bytes.HasSuffix(f[5], end) {
			continue
		}
		n, err := strconv.Atoi(string(f[4]))
		if err != nil || n <= 0 || (pid != 0 && n != pid) {
			return 0
		}
		pid = n
	}
	return pid
}
