//go:build long

package hold_test

// defaultSeeds is how many seeds of each class TestSimulation runs.
// All classes together take about two minutes.
const defaultSeeds = 300
