package hold

import "testing"

// Heartbeats carry sums of holdHash, so all releases must compute the same values.
func TestHoldHashIsStable(t *testing.T) {
	if got, want := holdHash(4092, 301), uint64(0xaf668a44991f2611); got != want {
		t.Errorf("holdHash(4092, 301) = %#x, want %#x", got, want)
	}
}
