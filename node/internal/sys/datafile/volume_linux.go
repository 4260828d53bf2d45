package datafile

import "golang.org/x/sys/unix"

// VolumeSize returns the total bytes of the file system that has a directory, if it is known.
func VolumeSize(dir string) (bytes int64, ok bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 {
		return 0, false
	}
	return int64(s.Blocks * uint64(s.Bsize)), true
}

// FreeSpace returns how many more bytes this user can write to a directory, if that is known.
func FreeSpace(dir string) (bytes int64, ok bool) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil || s.Blocks == 0 {
		return 0, false
	}
	return int64(s.Bavail * uint64(s.Bsize)), true
}

// IsInMemory reports whether the files in a directory take memory, which counts against the limit of their writer.
func IsInMemory(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(dir, &s) == nil && (s.Type == unix.TMPFS_MAGIC || uint32(s.Type) == unix.RAMFS_MAGIC)
}
