//go:build !long

package hold_test

// long says that the simulations and the large cases run at their full size.
const long = false
