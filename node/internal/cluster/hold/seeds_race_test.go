//go:build !long && race

package hold_test

// ordinarySeeds is how many seeds of each class TestSimulation runs.
// The race detector makes worlds ten times slower, and a machine has no goroutines.
const ordinarySeeds = 2
