//go:build !long

package roster

// seeds is how many random histories a test runs.
const seeds = 30
