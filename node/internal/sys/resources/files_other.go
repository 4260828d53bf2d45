//go:build !unix

package resources

// openFiles returns how many files this process may open; 0: not known.
func openFiles() int64 { return 0 }
