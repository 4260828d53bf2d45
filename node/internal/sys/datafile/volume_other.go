//go:build !linux

package datafile

// VolumeSize returns the total bytes of the file system that has a directory, if it is known.
func VolumeSize(string) (bytes int64, ok bool) { return 0, false }

// FreeSpace returns how many more bytes this user can write to a directory, if that is known.
func FreeSpace(string) (bytes int64, ok bool) { return 0, false }

// IsInMemory reports whether the files in a directory take memory, which counts against the limit of their writer.
func IsInMemory(string) bool { return false }
