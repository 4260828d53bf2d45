//go:build !long && race

package hold_test

// defaultSeeds is how many seeds of each class TestSimulation runs.
// The race detector makes simulations ten times slower, and a machine has no goroutines.
const defaultSeeds = 2
