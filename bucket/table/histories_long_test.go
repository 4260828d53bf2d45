//go:build long

package table

// histories returns how many of its n random histories a test runs.
// With the tag long it runs all.
func histories(n int) int { return n }
