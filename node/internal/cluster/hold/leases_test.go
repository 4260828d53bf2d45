package hold_test

import (
	"slices"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// newLeasingFixture returns a bench whose machine lends hits.
func newLeasingFixture(t *testing.T) *fixture {
	b := newFixture(t)
	b.m = hold.New(hold.Config{Name: "b", StartID: 2, Partitions: 1, Timers: hold.Patience(1), Disabled: hold.RuleFirstEpoch, LeaseTerm: leaseTerm})
	b.do(hold.Tick{})
	b.view()
	return b
}

var leaseWait = leaseTerm + hold.Patience(1).LeaseReturnTime

// While another member is the home, the holder lends nothing. It hands the partition over when
// earlier loans are back.
func TestHandoffWaitsForLeases(t *testing.T) {
	b := newLeasingFixture(t)
	b.bringTo("held")
	due := hold.ReplicationDue{Seq: func(int) uint64 { return 5 }}
	if !b.m.Route(0).MayLease {
		t.Fatal("the home does not lend")
	}
	b.handOverToC(due)
	if _, s := b.m.Hold(0); s != hold.StateHeld || b.m.Route(0).MayLease {
		t.Fatalf("another member is the home: %v, %+v", s, b.m.Route(0))
	}
	if effects := b.wait(leaseWait - ms); len(effects) > 0 {
		t.Errorf("before the loans are back: %q", effects)
	}
	b.now += ms
	if effects := b.do(hold.RunTimers{}); !slices.Equal(effects, []string{"freeze", "c: handoff 2 by c"}) {
		t.Errorf("once they are back: %q", effects)
	}
	// A refused handoff is repeated without a new wait, because nothing was lent since.
	b.from("c", &hold.HandoffReply{Offered: heldBy("c", 2), Result: hold.StoreNotReady, Floor: 5})
	if b.m.Route(0).MayLease {
		t.Error("it lends after a refused handoff")
	}
	if effects := b.wait(100 * ms); !slices.Contains(effects, "c: handoff 6 by c") {
		t.Errorf("refused for its epoch: %q", effects)
	}
}

// A holder that is the home again lends again. The next handoff waits for these loans too.
func TestHomeChangesTwice(t *testing.T) {
	b := newLeasingFixture(t)
	b.bringTo("held")
	due := hold.ReplicationDue{Seq: func(int) uint64 { return 5 }}
	b.handOverToC(due)
	b.wait(leaseWait - 20*ms)
	b.home = "b"
	b.view()
	if !b.m.Route(0).MayLease {
		t.Error("home again, but it does not lend")
	}
	if effects := b.wait(40 * ms); len(effects) > 0 {
		t.Errorf("handed over from home: %q", effects)
	}
	b.home = "c"
	b.view()
	if effects := b.wait(leaseWait - 20*ms); len(effects) > 0 {
		t.Errorf("before the second loans are back: %q", effects)
	}
	// Another change of the home does not prolong the wait.
	b.home = "a"
	b.view()
	b.home = "c"
	b.view()
	if effects := b.wait(20 * ms); !slices.Contains(effects, "c: handoff 2 by c") {
		t.Errorf("once they are back: %q", effects)
	}
}

// After a claim there are no loans that could come back to the new holder. If it is not the home,
// it need not wait.
func TestNoWaitAfterClaim(t *testing.T) {
	b := newLeasingFixture(t)
	b.do(hold.CheckFailed{})
	for _, name := range []string{"a", "c"} {
		b.from(name, &hold.ClaimReply{Round: lastSent[*hold.ClaimRequest](b, name).Round, Verdict: hold.VerdictPromise})
	}
	if _, s := b.m.Hold(0); s != hold.StateHeld || b.m.Route(0).MayLease {
		t.Fatalf("%v, %+v", s, b.m.Route(0))
	}
	b.do(hold.ReplicationDue{Seq: func(int) uint64 { return 5 }})
	k := lastSent[*hold.ReplicaBatch](b, "a")
	effects := b.from("a", &hold.ReplicaBatchReply{Number: k.Number})
	if !slices.Contains(effects, "a: handoff 2 by a") {
		t.Errorf("%q", effects)
	}
}

// A leaving node waits for its loans, even if nobody takes its partitions: the last snapshot must
// have the unused hits.
func TestLeavingWaitsForLeases(t *testing.T) {
	for _, alone := range []bool{false, true} {
		b := newLeasingFixture(t)
		b.bringTo("held")
		for i := range b.members {
			b.members[i].Leaving = true
		}
		if alone {
			b.members, b.gone = nil, map[string]uint64{"a": 1, "c": 3}
		}
		b.view()
		b.do(hold.Leave{})
		if b.m.Route(0).MayLease {
			t.Error("a leaving node lends")
		}
		b.wait(leaseWait - ms)
		if b.m.MayQuit() != alone {
			t.Errorf("alone %v: left %v before its loans are back", alone, b.m.MayQuit())
		}
		b.wait(20 * ms)
		if !b.m.MayQuit() {
			t.Error("never left")
		}
	}
}
