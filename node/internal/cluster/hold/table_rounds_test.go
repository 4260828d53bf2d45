package hold_test

import (
	"slices"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// This part of the table (TestTable) is about rounds: how member b answers the claim requests and
// probes of others, and what it does when its own round finds something. The fields of a row are
// the event, b's state before, the event as code, what b then does, and its state and route after
// it. "c: promise" means that b sends a promise to c. Type row and bringTo have the details.

// claimFor returns another member's request to claim the partition.
func claimFor(target hold.Hold, epoch uint64) *hold.ClaimRequest {
	return &hold.ClaimRequest{Round: 4, Target: target, Epoch: epoch}
}

// claiming lets b first begin a round against the holder a, with epoch 3.
func claiming(do func(b *fixture) []string) func(b *fixture) []string {
	return func(b *fixture) []string {
		b.do(hold.CheckFailed{Epoch: 1})
		return do(b)
	}
}

// claimReplies lets a and c reply to b's round.
func claimReplies(a, c hold.ClaimReply) func(b *fixture) []string {
	return func(b *fixture) []string {
		a.Round, c.Round = lastSent[*hold.ClaimRequest](b, "a").Round, lastSent[*hold.ClaimRequest](b, "c").Round
		return append(b.from("a", &a), b.from("c", &c)...)
	}
}

// confirmed lets a and c reply to b after its pause. c disputes the partition or not.
func confirmed(disputed bool) func(b *fixture) []string {
	return func(b *fixture) []string {
		round, reply := lastSent[*hold.Confirm](b, "a").Round, new(hold.Confirmed)
		if disputed {
			reply.Disputed = make([]hold.PartitionID, 1)
		}
		reply.Round = round
		return append(b.from("a", &hold.Confirmed{Round: round}), b.from("c", reply)...)
	}
}

// disputed does something after c has disputed the partition, and b has begun a round.
func disputed(do func(b *fixture) []string) func(b *fixture) []string {
	return func(b *fixture) []string {
		confirmed(true)(b)
		return do(b)
	}
}

// probed lets c ask b for a promise, and a reply to b's probe.
func probed(p hold.ProbeReply) func(b *fixture) []string {
	return func(b *fixture) []string {
		b.from("c", claimFor(heldBy("a", 1), 3))
		p.ID = lastSent[*hold.Probe](b, "a").ID
		return b.from("a", &p)
	}
}

var promise = hold.ClaimReply{Verdict: hold.VerdictPromise}

var rounds = []row{
	{"claim request about an earlier hold", "held", receives("c", claimFor(heldBy("a", 1), 3)), "c: hold", "held, here"},
	{"claim request about its own hold", "held", receives("c", claimFor(heldBy("b", 1), 3)), "c: hold", "held, here"},
	{"claim request about its own hold", "unsure", receives("c", claimFor(heldBy("b", 1), 3)), "c: hold", "held, wait"},
	{"claim request about its own hold", "frozen", receives("c", claimFor(heldBy("b", 1), 3)), "c: hold", "frozen, wait"},
	{"claim request about a later hold", "held", receives("a", claimFor(heldBy("c", 3), 5)), "stop holding for 3 by c; c: return to 3 by c; c: probe 3 by c", "returning, forward c"},
	{"claim request about a hold in flight", "held", func(b *fixture) []string {
		k := claimFor(heldBy("c", 4), 5)
		k.InFlight = true
		return b.from("a", k)
	}, "c: probe 4 by c", "held, here"},
	{"claim request about an earlier hold", "returning", receives("a", claimFor(heldBy("b", 1), 5)), "a: knows, copy", "returning, forward c"},
	{"claim request about an earlier hold", "none", receives("c", claimFor(hold.Hold{}, 1)), "c: knows", "none, forward a"},

	{"claim request", "none", receives("c", claimFor(heldBy("a", 1), 3)), "a: probe 1 by a", "none, forward a"},
	{"claim request, and the target decides", "none", probed(hold.ProbeReply{Decides: true, Hold: heldBy("a", 1)}), "c: reach", "none, forward a"},
	{"claim request, and the target decides under a later hold", "none", probed(hold.ProbeReply{Decides: true, Hold: heldBy("a", 3)}), "c: knows", "none, forward a"},
	{"claim request, and the target does not decide", "none", probed(hold.ProbeReply{}), "c: promise", "none, forward a"},
	{"claim request, and the target claims", "none", probed(hold.ProbeReply{Claiming: true}), "c: busy with ", "none, forward a"},
	{"claim request, and the target knows of another", "none", probed(hold.ProbeReply{Hold: heldBy("d", 3)}), "c: knows", "none, forward d"},
	{"claim request, and the target is silent", "none", func(b *fixture) []string {
		b.from("c", claimFor(heldBy("a", 1), 3))
		b.wait(80 * ms)
		b.now += 20 * ms
		return b.do(hold.RunTimers{})
	}, "c: promise", "none, forward a"},
	{"claim request, and the target refuses connections", "none", func(b *fixture) []string {
		b.from("c", claimFor(heldBy("a", 1), 3))
		return b.do(hold.Unreachable{Name: "a", StartID: 1})
	}, "c: promise", "none, forward a"},
	{"claim request by the target", "none", receives("a", claimFor(heldBy("a", 1), 3)), "a: promise", "none, forward a"},
	{"claim request, with a copy", "copy", receives("a", claimFor(heldBy("a", 1), 3)), "a: promise, copy", "copy, forward a"},
	{"claim request by the holder", "returning", receives("c", claimFor(heldBy("c", 3), 5)), "c: promise, copy", "returning, forward c"},
	{"two claim requests", "none", func(b *fixture) []string {
		b.from("a", claimFor(heldBy("a", 1), 3))
		return b.from("c", claimFor(heldBy("a", 1), 3))
	}, "c: busy with a", "none, forward a"},
	{"two claim requests, and the first released it", "none", func(b *fixture) []string {
		b.from("a", claimFor(heldBy("a", 1), 3))
		b.from("a", &hold.Release{Epoch: 3})
		return b.from("c", claimFor(heldBy("a", 1), 3))
	}, "a: probe 1 by a", "none, forward a"},
	{"two claim requests, and the first has become the holder", "none", func(b *fixture) []string {
		b.from("a", claimFor(heldBy("a", 1), 3))
		b.from("a", &hold.HolderInfo{Hold: heldBy("a", 3)})
		return b.from("c", claimFor(heldBy("a", 3), 5))
	}, "a: probe 3 by a", "none, forward a"},
	{"claim request of a round that has ended", "none", func(b *fixture) []string {
		b.from("a", &hold.Release{Epoch: 3})
		return b.from("a", claimFor(heldBy("a", 1), 3))
	}, "a: busy with ", "none, forward a"},
	{"claim request by a higher name while claiming", "none", claiming(receives("c", claimFor(heldBy("a", 1), 3))), "c: busy with b", "none, wait"},
	{"claim request by the target while claiming", "none", claiming(receives("a", claimFor(heldBy("a", 1), 3))), "a: release; c: release; a: promise", "none, forward a"},

	{"probed", "held", receives("c", &hold.Probe{Target: heldBy("b", 1), Epoch: 3}), "c: decides true", "held, here"},
	{"probed", "frozen", receives("c", &hold.Probe{Target: heldBy("b", 1), Epoch: 3}), "c: decides true", "frozen, wait"},
	{"probed", "copy", receives("c", &hold.Probe{Target: heldBy("b", 1), Epoch: 3}), "c: decides false", "copy, forward a"},

	{"the round finds the holder", "none", claiming(claimReplies(hold.ClaimReply{Verdict: hold.VerdictHold, Hold: heldBy("a", 1)}, promise)), "a: release; c: release", "none, forward a"},
	{"the round finds a later holder", "none", claiming(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictKnows, Hold: heldBy("c", 3)})), "a: release; c: release", "none, forward c"},
	{"the round finds a voter that reaches the holder", "none", claiming(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictReach, Hold: heldBy("a", 1)})), "a: release; c: release", "none, through c"},
	{"the round finds another claimer", "none", claiming(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictBusy, Claimer: "c"})), "a: release; c: release", "none, forward a"},
	{"the round finds nobody and no copy", "none", claiming(claimReplies(promise, promise)), "start holding 3 by b, reset; a: holds 3 by b; c: holds 3 by b", "held, here"},
	{"the round finds nobody", "copy", claiming(claimReplies(promise, promise)), "start holding 3 by b, copied; a: holds 3 by b; c: holds 3 by b", "held, here"},
	{"the round finds a floor", "copy", claiming(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictPromise, Floor: 6})), "start holding 7 by b, copied; a: holds 7 by b; c: holds 7 by b", "held, here"},
	{"the round finds a newer copy", "none", claiming(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictPromise, Version: hold.Version{Epoch: 1, StartID: 1, Seq: 5}})), "c: nominate 3", "none, forward a"},
	{"the round finds an older copy", "copy", claiming(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictPromise, Version: hold.Version{Epoch: 1, StartID: 1, Seq: 4}})), "start holding 3 by b, copied; a: holds 3 by b; c: holds 3 by b", "held, here"},
	{"the round ends by its time", "copy", claiming(func(b *fixture) []string {
		b.from("c", &hold.ClaimReply{Round: lastSent[*hold.ClaimRequest](b, "c").Round, Verdict: hold.VerdictPromise})
		b.wait(120 * ms)
		b.now += 10 * ms
		return b.do(hold.RunTimers{})
	}), "start holding 3 by b, copied; a: holds 3 by b; c: holds 3 by b", "held, here"},
	{"nobody knows more than a paused holder", "unsure", confirmed(false), "start holding 1 by b, resumed", "held, here"},
	{"a member knows more than a paused holder", "unsure", confirmed(true), "a: claim 3 against 1 by b; c: claim 3 against 1 by b", "held, wait"},
	{"nobody replies to a paused holder", "unsure", func(b *fixture) []string {
		for _, name := range []string{"a", "c"} {
			b.m.PacketAccepted(name, b.now+ms)
		}
		return b.wait(200 * ms)
	}, "a: confirm 1; c: confirm 1", "held, wait"},
	{"a paused holder asks", "none", receives("a", &hold.Confirm{Holds: []hold.ConfirmedHold{{Epoch: 1}}}), "a: confirmed true", "none, forward a"},
	{"a paused holder asks about a later hold", "none", receives("c", &hold.Confirm{Holds: []hold.ConfirmedHold{{Epoch: 3}}}), "c: confirmed true", "none, forward c"},
	{"a paused holder asks", "held", receives("a", &hold.Confirm{Holds: []hold.ConfirmedHold{{Epoch: 1}}}), "a: confirmed false", "held, here"},
	{"a paused holder asks during a round against it", "copy", claiming(receives("a", &hold.Confirm{Holds: []hold.ConfirmedHold{{Epoch: 1}}})), "a: release; c: release; a: confirmed false", "copy, forward a"},
	{"a paused holder asks, but the partition is promised", "copy", func(b *fixture) []string {
		b.from("c", claimFor(heldBy("a", 1), 3))
		return b.from("a", &hold.Confirm{Holds: []hold.ConfirmedHold{{Epoch: 1}}})
	}, "a: confirmed false", "copy, forward a"},
	{"the round of a paused holder finds nobody", "unsure", disputed(claimReplies(promise, promise)), "start holding 3 by b, resumed; a: holds 3 by b; c: holds 3 by b", "held, here"},
	{"the round of a paused holder finds another", "unsure", disputed(claimReplies(promise, hold.ClaimReply{Verdict: hold.VerdictHold, Hold: heldBy("c", 3)})), "a: release; c: release; stop holding for 3 by c; c: return to 3 by c", "returning, forward c"},

	{"nominated", "copy", func(b *fixture) []string {
		b.from("c", claimFor(heldBy("a", 1), 3))
		b.from("a", &hold.ProbeReply{ID: lastSent[*hold.Probe](b, "a").ID})
		return b.from("c", &hold.Nominate{Target: heldBy("a", 1), PromisedEpoch: 3, Epoch: 5, RoundTrip: 10 * ms, StaleReplicas: []string{"b"}})
	}, "start holding 5 by b, copied; a: holds 5 by b; c: holds 5 by b", "held, here"},
	{"nominated, too late", "copy", func(b *fixture) []string {
		b.from("c", claimFor(heldBy("a", 1), 3))
		b.from("a", &hold.ProbeReply{ID: lastSent[*hold.Probe](b, "a").ID})
		b.wait(195 * ms)
		return b.from("c", &hold.Nominate{Target: heldBy("a", 1), PromisedEpoch: 3, Epoch: 5, RoundTrip: 10 * ms})
	}, "", "copy, forward a"},
	{"nominated by a member without a promise", "copy", receives("c", &hold.Nominate{Target: heldBy("a", 1), PromisedEpoch: 3, Epoch: 5}), "", "copy, forward a"},

	{"goodbye", "held", func(b *fixture) []string { return b.do(hold.Quit{}) }, "stop holding for 1 by b", "none, failover a"},
	{"goodbye", "copy", func(b *fixture) []string { return b.do(hold.Quit{}) }, "", "none, forward a"},
}

// A new cluster on a busy machine: the first rounds end without a holder, and each raises the
// epoch. Still nobody has ever held the partition.
func TestBeganAfterSeveralRounds(t *testing.T) {
	b := newFixture(t)
	b.home = "b"
	b.view()
	for _, verdict := range []hold.Verdict{hold.VerdictBusy, hold.VerdictBusy, hold.VerdictPromise} {
		b.wait(100 * ms)
		b.from("a", &hold.ClaimReply{Round: lastSent[*hold.ClaimRequest](b, "a").Round, Verdict: hold.VerdictPromise})
		got := b.from("c", &hold.ClaimReply{Round: lastSent[*hold.ClaimRequest](b, "c").Round, Verdict: verdict, Claimer: "d"})
		if verdict == hold.VerdictPromise && !slices.Contains(got, "start holding 5 by b, began") {
			t.Errorf("effects = %q, want a first hold with epoch 5", got)
		}
	}
}

// The holder a is gone. Its replica c claims the partition, and b is the next home. Both look for
// such partitions every 100 ms, perhaps at the same moments. Then each takes promises that the
// other one needs, so b must leave most of these moments to c. But c may see other members than b,
// and wait for ever.
func TestTheHomeMostlyWaitsForTheReplica(t *testing.T) {
	b := newFixture(t)
	b.from("a", &hold.HolderInfo{Hold: heldBy("a", 1), Replica: "c"})
	b.home, b.members = "b", b.members[1:]
	b.view()
	rounds := map[uint64]bool{}
	for range 100 {
		b.sent = nil
		b.from("c", &hold.Heartbeat{})
		b.wait(100 * ms)
		for _, s := range b.sent {
			if k, ok := s.Message.(*hold.ClaimRequest); ok && !rounds[k.Round] {
				rounds[k.Round] = true
				b.from("c", &hold.ClaimReply{Round: k.Round, Verdict: hold.VerdictBusy, Claimer: "c"})
			}
		}
	}
	if len(rounds) < 5 || len(rounds) > 25 {
		t.Errorf("b started %d rounds in 100 scans, want 5 to 25", len(rounds))
	}
}

// Member c has claimed the partition from b, and is gone before b has returned its entries. There
// is no replica. So b, the home, claims the partition back even if no check comes.
func TestReturnToAHolderThatIsGone(t *testing.T) {
	b := newFixture(t)
	b.bringTo("returning")
	b.members = b.members[:1]
	b.view()
	b.from("a", &hold.ClaimReply{Round: lastSent[*hold.ClaimRequest](b, "a").Round, Verdict: hold.VerdictPromise})
	b.wait(1000 * ms) // for a reply by c
	if _, state := b.m.Hold(0); state != hold.StateHeld {
		t.Errorf("state = %v, want held", state)
	}
}
