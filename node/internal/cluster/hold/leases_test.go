package hold_test

import (
	"slices"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// newLeasingFixture returns a fixture whose machine grants leases.
func newLeasingFixture(t *testing.T) *fixture {
	b := newFixture(t)
	b.m = hold.New(hold.Config{Name: "b", StartID: 2, Partitions: 1, Timers: hold.Patience(1), Disabled: hold.RuleFirstEpoch, LeaseTerm: leaseTerm})
	b.do(hold.Tick{})
	b.view()
	return b
}

var leaseWait = leaseTerm + hold.Patience(1).LeaseReturnTime

// While another member is the home, the holder grants no leases. It hands the partition off once
// the earlier ones are returned.
func TestHandoffWaitsForLeases(t *testing.T) {
	b := newLeasingFixture(t)
	b.bringTo("held")
	due := hold.ReplicationDue{Seq: func(int) uint64 { return 5 }}
	if !b.m.Route(0).MayLease {
		t.Fatal("MayLease = false at the home, want true")
	}
	b.handOverToC(due)
	if _, s := b.m.Hold(0); s != hold.StateHeld || b.m.Route(0).MayLease {
		t.Fatalf("with another home: %v, %+v; want held without MayLease", s, b.m.Route(0))
	}
	if effects := b.wait(leaseWait - ms); len(effects) > 0 {
		t.Errorf("before the leases are returned: %q, want no effects", effects)
	}
	b.now += ms
	if effects := b.do(hold.RunTimers{}); !slices.Equal(effects, []string{"freeze", "c: handoff 2 by c"}) {
		t.Errorf("after the leases are returned: %q, want a freeze and a handoff", effects)
	}
	// A refused handoff is repeated without a new wait, because no lease was granted since.
	b.from("c", &hold.HandoffReply{Offered: heldBy("c", 2), Result: hold.StoreNotReady, Floor: 5})
	if b.m.Route(0).MayLease {
		t.Error("MayLease = true after a refused handoff, want false")
	}
	if effects := b.wait(100 * ms); !slices.Contains(effects, "c: handoff 6 by c") {
		t.Errorf("after a refusal for the epoch: %q, want a handoff with epoch 6", effects)
	}
}

// A holder that is the home again grants leases again. The next handoff waits for these too.
func TestHomeChangesTwice(t *testing.T) {
	b := newLeasingFixture(t)
	b.bringTo("held")
	due := hold.ReplicationDue{Seq: func(int) uint64 { return 5 }}
	b.handOverToC(due)
	b.wait(leaseWait - 20*ms)
	b.home = "b"
	b.view()
	if !b.m.Route(0).MayLease {
		t.Error("MayLease = false after becoming the home again, want true")
	}
	if effects := b.wait(40 * ms); len(effects) > 0 {
		t.Errorf("at the home: %q, want no effects", effects)
	}
	b.home = "c"
	b.view()
	if effects := b.wait(leaseWait - 20*ms); len(effects) > 0 {
		t.Errorf("before the new leases are returned: %q, want no effects", effects)
	}
	// Another change of the home does not prolong the wait.
	b.home = "a"
	b.view()
	b.home = "c"
	b.view()
	if effects := b.wait(20 * ms); !slices.Contains(effects, "c: handoff 2 by c") {
		t.Errorf("after the leases are returned: %q, want a handoff", effects)
	}
}

// After a claim, no lease can be returned to the new holder. If it is not the home, it need not wait.
func TestNoWaitAfterClaim(t *testing.T) {
	b := newLeasingFixture(t)
	b.do(hold.CheckFailed{})
	for _, name := range []string{"a", "c"} {
		b.from(name, &hold.ClaimReply{Round: lastSent[*hold.ClaimRequest](b, name).Round, Verdict: hold.VerdictPromise})
	}
	if _, s := b.m.Hold(0); s != hold.StateHeld || b.m.Route(0).MayLease {
		t.Fatalf("after the claim: %v, %+v; want held without MayLease", s, b.m.Route(0))
	}
	b.do(hold.ReplicationDue{Seq: func(int) uint64 { return 5 }})
	k := lastSent[*hold.ReplicaBatch](b, "a")
	effects := b.from("a", &hold.ReplicaBatchReply{Number: k.Number})
	if !slices.Contains(effects, "a: handoff 2 by a") {
		t.Errorf("effects = %q, want a handoff to a", effects)
	}
}

// A leaving node waits for its leases even if no member takes its partitions, because the final
// snapshot must have the unused hits.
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
			t.Error("MayLease = true on a leaving node, want false")
		}
		b.wait(leaseWait - ms)
		if b.m.MayQuit() != alone {
			t.Errorf("MayQuit() = %v before the leases are returned, want %v", b.m.MayQuit(), alone)
		}
		b.wait(20 * ms)
		if !b.m.MayQuit() {
			t.Error("MayQuit() = false after the leases are returned, want true")
		}
	}
}
