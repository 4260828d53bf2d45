package hold_test

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// With a lead of 5 handoffs, a claim skips 10 epochs.
func TestOnlyATakeoverByTheMajorityGetsTheLead(t *testing.T) {
	aHolds := receives("a", &hold.HolderInfo{Hold: heldBy("a", 1)})
	for name, x := range map[string]struct {
		do   step
		want uint64
	}{
		"two of three":    {inTurn(aHolds, aCheckFails, aRefuses, cPromises), 13},
		"one of three":    {inTurn(aHolds, aCheckFails, aRefuses, happens(hold.Unreachable{Name: "c"})), 3},
		"abstaining":      {inTurn(aHolds, abstains, aCheckFails, aRefuses, cPromises), 3},
		"the first claim": {inTurn(aCheckFails, aRefuses, cPromises), 3},
	} {
		b := newFixture(t)
		b.m = hold.New(hold.Config{Name: "b", StartID: 2, Partitions: 1, Timers: hold.Patience(1), ClaimLead: 5})
		b.view()
		x.do(b)
		got, _ := b.m.Hold(0)
		expect(t, name+": Hold()", got, heldBy("b", x.want))
	}
}
