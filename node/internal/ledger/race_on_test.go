//go:build race

package ledger

// Under the race detector a simulation has one processor and takes more than ten times as long. So fewer
// random scenarios run, and only some of the faults.
func init() { raceDetector, *seeds = true, 4 }
