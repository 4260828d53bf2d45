// Package saturating has arithmetic on counts that stops at the bounds of uint64 instead of wrapping around.
package saturating

import "math"

// Add returns a+b, or the largest uint64.
func Add(a, b uint64) uint64 {
	if s := a + b; s >= a {
		return s
	}
	return math.MaxUint64
}

// Sub returns a-b, or 0.
func Sub(a, b uint64) uint64 {
	if a > b {
		return a - b
	}
	return 0
}
