//go:build !linux

package snapshot

// lockHolder returns 0: only Linux says which process has locked a file.
func lockHolder(string) int { return 0 }
