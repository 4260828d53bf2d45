//go:build long

package hold_test

// defaultSeeds is how many seeds of each class TestSimulation runs.
const defaultSeeds = 300
