package table

import (
	"math/rand/v2"
	"testing"
)

// However the clocks differ, turned slots count what the holder's count, and let go of it a part of
// a slot later at most.
func TestTurnedSlotsCountAsTheHolders(t *testing.T) {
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
		t.Errorf("only %d of %d were turned", turned, tries)
	}
}
