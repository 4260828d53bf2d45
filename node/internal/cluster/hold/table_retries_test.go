package hold_test

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// The rows of the state table about what follows a refusal, a late reply or a silence.

var (
	findsHolder = inTurn(aCheckFails, votes("a", hold.ClaimReply{Verdict: hold.VerdictHold, Hold: heldBy("a", 1)}))
	findsRelay  = inTurn(aCheckFails, votes("c", hold.ClaimReply{Verdict: hold.VerdictReach}))
	findsRival  = inTurn(aCheckFails, aRefuses, votes("c", hold.ClaimReply{Verdict: hold.VerdictBusy}))
	nominatesC  = inTurn(aCheckFails, aRefuses, votes("c", hold.ClaimReply{Verdict: hold.VerdictPromise, Version: hold.Version{Epoch: 1, StartID: 1, Seq: 9}}))
)

const claimsAgain = "a: claim 5 against 1 by a; c: claim 5 against 1 by a"

var nextRoundRows = []row{
	{"the holder was just found", "none", inTurn(findsHolder, passes(280*ms), aCheckFails), "", "none, forward a"},
	{"the holder was found a while ago", "none", inTurn(findsHolder, passes(300*ms), aCheckFails), claimsAgain, "none, wait"},
	{"the found holder refuses connections", "none", inTurn(findsHolder, aRefuses, aCheckFails), claimsAgain, "none, wait"},
	{"the found holder has restarted", "none", inTurn(findsHolder, viewWith(func(b *fixture) { b.members[0].StartID = 9 })), claimsAgain, "none, wait"},
	{"the holder was found second-hand", "none", inTurn(aCheckFails, votes("c", hold.ClaimReply{Verdict: hold.VerdictKnows, Hold: heldBy("a", 1)}), aCheckFails), claimsAgain, "none, wait"},
	{"gossip loses a holder that a relay reaches", "none", inTurn(findsRelay, gossipLosesA), "", "none, through c"},
	{"the found relay fails", "none", inTurn(findsRelay, aCheckFails, aCheckFails), claimsAgain, "none, wait"},
	{"a rival was just found", "none", inTurn(findsRival, aCheckFails), "", "none, forward a"},
	{"a rival was found a while ago", "none", inTurn(findsRival, passes(60*ms), aCheckFails), claimsAgain, "none, wait"},
	{"a member was just nominated", "none", inTurn(nominatesC, passes(280*ms), aCheckFails), "", "none, forward a"},
	{"the nominated member stays silent", "none", inTurn(nominatesC, passes(300*ms), aCheckFails), claimsAgain, "none, wait"},
	{"the partition is promised", "none", inTurn(cClaims, aCheckFails), "", "none, forward a"},
	{"a promise has ended", "none", inTurn(cClaims, passes(300*ms), aCheckFails), claimsAgain, "none, wait"},
	{"another round is released", "none", inTurn(cClaims, receives("c", &hold.Release{Epoch: 1}), aCheckFails), "", "none, forward a"},
}

// probeIsAnswered lets a run of a reply that it decides. offset makes it the reply to another probe.
func probeIsAnswered(startID, offset uint64) step {
	return func(b *fixture) []string {
		reply := &hold.ProbeReply{ID: lastSent[*hold.Probe](b, "a").ID + offset, Decides: true}
		return b.do(&hold.Received{From: "a", StartID: startID, Message: reply})
	}
}

var lateReplyRows = []row{
	{"a vote of another round", "none", inTurn(aCheckFails, aRefuses, receives("c", &hold.ClaimReply{Round: 99, Verdict: hold.VerdictPromise})), "", "none, wait"},
	{"a second vote", "none", inTurn(aCheckFails, cPromises, votes("c", hold.ClaimReply{Verdict: hold.VerdictReach})), "", "none, wait"},
	{"a voter's copy grows during the round", "none", inTurn(aCheckFails, cPromises,
		votes("c", hold.ClaimReply{Verdict: hold.VerdictPromise, Version: hold.Version{Epoch: 1}}), aRefuses), "c: nominate 3", "none, forward a"},
	{"this node's copy grows after its promise", "copy", inTurn(cClaims, aRefuses, receives("a", fullSync(1, 6))), "c: promise, copy; store copy; a: copy stored", "copy, forward a"},
	{"this node's copy grows during its probe", "copy", inTurn(cClaims, receives("a", fullSync(1, 6))), "store copy; a: copy stored", "copy, forward a"},
	{"a voter names an unknown replica", "none", inTurn(aCheckFails, votes("c", hold.ClaimReply{Verdict: hold.VerdictPromise, Replica: "d"})), "d: claim 3 against 1 by a", "none, wait"},
	{"a voter names it too late", "none", inTurn(aCheckFails, passes(80*ms), votes("c", hold.ClaimReply{Verdict: hold.VerdictPromise, Replica: "d"})), "", "none, wait"},
	{"a voter's other claimer may yield", "none", inTurn(aCheckFails, votes("c", hold.ClaimReply{Verdict: hold.VerdictBusy, Claimer: "a"}), passes(40*ms)), "c: claim 3 against 1 by a", "none, wait"},
	{"a later hold during a round", "none", inTurn(aCheckFails, receives("c", &hold.HolderInfo{Hold: heldBy("c", 3)})), "a: release; c: release", "none, forward c"},
	{"a pause during a round", "none", inTurn(aCheckFails, aRefuses, tickTooOld, cPromises), "", "none, forward a"},
	{"a leaving node wins a round", "copy", inTurn(happens(hold.Leave{}), aCheckFails, aRefuses, cPromises), "a: release; c: release", "copy, forward a"},
	{"the silent holder accepts packets", "copy", inTurn(aCheckFails, cPromises, packetsPass("a"), passes(140*ms)), "a: release; c: release", "copy, forward a"},

	{"the reply to another probe", "none", inTurn(cClaims, probeIsAnswered(1, 1)), "", "none, forward a"},
	{"the next run replies to a probe", "none", inTurn(cClaims, probeIsAnswered(9, 0)), "c: promise", "none, failover b"},
	{"a pause during a probe", "none", inTurn(cClaims, tickTooOld), "paused", "none, forward a"},
	{"the target has missed its heartbeats", "none", inTurn(packetsPass("a"), passes(200*ms), cClaims), "c: promise", "none, forward a"},
	{"probed for another member's hold", "held", receives("c", &hold.Probe{Target: heldBy("a", 1)}), "c: decides false", "held, here"},
	{"probed for a later hold", "held", receives("c", &hold.Probe{Target: heldBy("b", 3)}), "c: decides false", "held, here"},
	{"nominated for another round", "copy", inTurn(cClaims, aRefuses, receives("c", &hold.Nominate{Target: heldBy("a", 1), PromisedEpoch: 5, Epoch: 5})), "", "copy, forward a"},
	{"nominated below the floor", "copy", inTurn(cClaims, aRefuses, receives("c", &hold.Nominate{Target: heldBy("a", 1), PromisedEpoch: 3, Epoch: 1})), "", "copy, forward a"},
	{"nominated without a copy", "none", inTurn(cClaims, aRefuses, receives("c", &hold.Nominate{Target: heldBy("a", 1), PromisedEpoch: 3, Epoch: 3})), "", "none, forward a"},
	{"the confirmation of another pause", "unsure", inTurn(aRefuses, receives("c", &hold.Confirmed{Round: 99})), "", "held, wait"},
}

func cRefusesHandoff(why hold.StoreResult) step {
	return receives("c", &hold.HandoffReply{Offered: heldBy("c", 2), Result: why, Floor: 5})
}

var (
	withholds  = viewWith(func(b *fixture) { b.withholds = true })
	isOrphaned = receives("c", &hold.HolderInfo{Hold: heldBy("c", 2), Replica: "a"})
)

var transferRows = []row{
	{"a handoff was refused for its epoch", "frozen", inTurn(cRefusesHandoff(hold.StoreNotReady), passes(20*ms), replicationIsDue), "freeze; c: handoff 6 by c", "frozen, wait"},
	{"a handoff was refused for its base", "frozen", inTurn(cRefusesHandoff(hold.StoreNoBase), replicationIsDue), "c: copy, whole", "held, here"},
	{"a handoff was refused for lack of room", "frozen", inTurn(cRefusesHandoff(hold.StoreNoCapacity), replicationIsDue), "", "held, here"},
	{"a handoff is refused during the claim", "frozen", inTurn(passes(140*ms), cRefusesHandoff(hold.StoreSuperseded)), "a: release; c: release; unacknowledged; thaw", "held, here"},
	{"another handoff is refused", "frozen", receives("c", &hold.HandoffReply{Offered: heldBy("c", 4)}), "", "frozen, wait"},
	{"the receiver refuses connections", "frozen", happens(hold.Unreachable{Name: "c"}), "a: claim 3 against 2 by c in flight; c: claim 3 against 2 by c in flight", "frozen, wait"},
	{"another member refuses connections", "frozen", aRefuses, "", "frozen, wait"},
	{"a handoff is repeated twice in 100 ms", "frozen", passes(100 * ms), "c: handoff 2 by c; c: handoff 2 by c", "frozen, wait"},
	{"a handoff is withheld", "held", inTurn(withholds, replicatedTo("a"), homeIs("a")), "", "held, here"},
	{"a leaving node withholds nothing", "held", inTurn(withholds, replicatedTo("a"), happens(hold.Leave{})), "freeze; a: handoff 2 by a", "frozen, wait"},
	{"the home is leaving", "held", inTurn(replicatedTo("a"), viewWith(func(b *fixture) { b.members[0].Leaving = true }), homeIs("a")), "", "held, here"},
	{"the home has restarted", "held", inTurn(replicatedTo("a"), viewWith(func(b *fixture) { b.members[0].StartID = 9 }), homeIs("a")), "", "held, here"},
	{"gossip has not reported the sender's leave", "copy", inTurn(func(b *fixture) []string {
		f := handoffFromA(heldBy("b", 2))
		f.Leaving = true
		return b.from("a", f)
	}, homeIs("a")), "", "held, here"},

	{"a member is in another zone", "held", inTurn(viewWith(func(b *fixture) { b.members[1].Zone = "west" }), replicationIsDue), "c: copy, whole", "held, here"},
	{"the replica is starting", "held", inTurn(viewWith(func(b *fixture) { b.members[0].Serving = false }), replicationIsDue), "c: copy, whole", "held, here"},
	{"the replica is full", "held", inTurn(replicationIsDue, refusesBatch("a", hold.StoreNoCapacity, hold.Hold{}), passes(time.Second), replicationIsDue), "c: copy, whole", "held, here"},
	{"the replica is not ready", "held", inTurn(replicationIsDue, refusesBatch("a", hold.StoreNotReady, hold.Hold{}), replicationIsDue), "c: copy, whole", "held, here"},
	{"the replica knows a later hold", "held", inTurn(replicationIsDue, refusesBatch("a", hold.StoreSuperseded, heldBy("c", 3))),
		"unacknowledged; stop holding for 3 by c; c: return to 3 by c; acknowledged", "returning, forward c"},
	{"the replica refuses connections", "held", inTurn(replicationIsDue, aRefuses, replicationIsDue), "c: copy, whole", "held, here"},
	{"a pause during a batch", "held", inTurn(replicationIsDue, tickTooOld), "paused; unacknowledged; freeze; a: confirm 1; c: confirm 1", "held, wait"},
	{"the replica's lines are void", "held", inTurn(replicatedTo("a"), hashKeyChanged, replicationIsDue), "a: copy, whole", "held, here"},
	{"returned lines are replicated", "held", inTurn(replicatedTo("a"), receives("c", &hold.Return{}), replicatedTo("a")),
		"acknowledged; a: holds 1 by b; c: holds 1 by b; c: drop copy", "held, here"},

	{"a return that does not fit", "held", happens(&hold.Received{From: "a", StartID: 1, Message: &hold.Return{}}), "a: returned false", "held, here"},
	{"a return is repeated ever more slowly", "returning", passes(680 * ms), "c: return to 3 by c; c: return to 3 by c", "returning, forward c"},
	{"another return is acknowledged", "returning", receives("c", &hold.ReturnReply{Number: 99, OK: true}), "", "returning, forward c"},
	{"a return is refused", "returning", func(b *fixture) []string {
		return b.from("c", &hold.ReturnReply{Number: lastSent[*hold.Return](b, "c").Number})
	}, "", "returning, forward c"},

	{"an orphaned copy stays for a while", "copy", inTurn(isOrphaned, passes(9*time.Second)), "", "copy, forward c"},
	{"an orphaned copy is dropped", "copy", inTurn(isOrphaned, passes(12*time.Second)), "clear lines", "none, forward c"},
	{"a leaving node keeps an orphaned copy", "copy", inTurn(isOrphaned, happens(hold.Leave{}), passes(12*time.Second)), "", "copy, forward c"},
	{"a second replica is no orphan", "copy", inTurn(receives("a", &hold.HolderInfo{Hold: heldBy("a", 1), Replica: "c"}), passes(12*time.Second)), "", "copy, forward a"},
	{"the next holder's replica is no orphan", "copy", inTurn(receives("c", &hold.HolderInfo{Hold: heldBy("c", 2), Replica: "b"}), passes(12*time.Second)), "", "copy, forward c"},
	{"a drop while leaving", "copy", inTurn(happens(hold.Leave{}), receives("a", &hold.DropReplica{Hold: heldBy("a", 1), Seq: 5, LastBatch: 9})), "", "copy, forward a"},
}
