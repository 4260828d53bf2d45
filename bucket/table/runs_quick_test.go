//go:build !long && !race

package table

// randomRuns returns how many of its n random scenarios a test runs.
// It runs a quarter of them; the tag long runs all.
func randomRuns(n int) int { return n / 4 }
