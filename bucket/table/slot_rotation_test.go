package table

import (
	"math/rand/v2"
	"testing"
)

// With any clock skew, rotated slots count the same as the holder's, and expire at most a fraction
// of a slot later.
func TestRotatedSlotsCountAsTheHolders(t *testing.T) {
	r := rand.New(rand.NewPCG(8, 1))
	turned := 0
	const tries = 20_000
	var turn slotRotation
	for range tries {
		l, sent, ahead := randomSlots(r)
		here := l
		if here.rotateSlots(&turn, ahead) {
			turned++
			checkTransferred(t, &l, &here, sent, ahead)
		}
	}
	if turned < tries/3 {
		t.Errorf("%d of %d entries were rotated, want at least a third", turned, tries)
	}
}
