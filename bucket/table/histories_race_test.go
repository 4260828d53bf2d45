//go:build !long && race

package table

// histories returns how many of its n random histories a test runs.
// The race detector makes each twenty times as slow.
func histories(n int) int { return n / 20 }
