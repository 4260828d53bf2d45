//go:build long

package table

// randomRuns returns how many of its n random scenarios a test runs.
// With the tag long it runs all.
func randomRuns(n int) int { return n }
