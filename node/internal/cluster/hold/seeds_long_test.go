//go:build long

package hold_test

// ordinarySeeds is how many seeds of each class TestWorld runs.
// All classes together take about two minutes.
const ordinarySeeds = 300
