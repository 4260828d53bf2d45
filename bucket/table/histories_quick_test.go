//go:build !long && !race

package table

// histories returns how many of its n random histories a test runs.
// It runs a quarter of them; the tag long runs all.
func histories(n int) int { return n / 4 }
