//go:build !long && !race

package hold_test

// defaultSeeds is how many seeds of each class TestSimulation runs.
// All classes together take a few seconds.
const defaultSeeds = 10
