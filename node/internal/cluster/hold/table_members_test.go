package hold_test

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// The rows of the state table in which members start, fail, return or are removed.

const claimsAgainstA = "a: claim 3 against 1 by a; c: claim 3 against 1 by a"

var startingRows = []row{
	{"starting, a check", "none", starts, "", "none, wait"},
	{"starting, a member accepts packets", "none", inTurn(starts, packetsPass("c")), "", "none, through c"},
	{"starting, a check failed", "none", inTurn(starts, aCheckFails), "", "none, wait"},
	{"starting, a copy", "none", inTurn(starts, receives("a", fullSync(1, 4))), "a: copy refused, not ready", "none, wait"},
	{"starting, a handoff", "copy", inTurn(starts, homeIs("b"), receives("a", handoffFromA(heldBy("b", 2)))), "a: handoff refused, superseded", "copy, wait"},
	{"starting, a claim request", "none", inTurn(starts, cClaims), "c: promise", "none, wait"},
	{"starting, a return", "none", inTurn(starts, receives("a", &hold.Return{})), "", "none, wait"},
	{"starting, a pause", "none", inTurn(starts, tickTooOld), "", "none, wait"},
	{"starting, a paused holder asks", "none", inTurn(starts, receives("c", &hold.Confirm{Holds: []hold.ConfirmedHold{{Epoch: 0}}})), "c: confirmed true", "none, wait"},
	{"a snapshot after a holder is known", "none", happens(hold.Restored{Version: hold.Version{Epoch: 1}}), "", "none, forward a"},
}

var (
	abstains = happens(hold.Abstain{On: true})
	forgetsA = happens(hold.Forget{Name: "a"})
	cAsks    = receives("c", &hold.HolderQuery{})
)

var memberRows = []row{
	{"gossip loses the holder", "none", gossipLosesA, claimsAgainstA, "none, wait"},
	{"abstaining, gossip loses the holder", "none", inTurn(abstains, gossipLosesA), "", "none, forward a"},
	{"abstaining, a check failed", "none", inTurn(abstains, aCheckFails), claimsAgainstA, "none, wait"},
	{"abstaining, others take this node for the holder", "none", inTurn(abstains, receives("c", &hold.HolderInfo{Hold: heldBy("b", 3)}), passes(100*ms)),
		"a: claim 5 against 3 by b; c: claim 5 against 3 by b", "none, wait"},
	{"a live holder is removed", "none", forgetsA, "", "none, forward a"},
	{"an unknown member is removed", "none", happens(hold.Forget{Name: "x"}), "", "none, forward a"},
	{"a dead holder is removed", "none", inTurn(abstains, gossipLosesA, happens(hold.Abstain{}), forgetsA), "c: claim 3 against 1 by a", "none, wait"},
	{"a removed holder returns", "none", inTurn(abstains, gossipLosesA, forgetsA, viewWith(func(b *fixture) { b.members = newFixture(b.t).members })), "", "none, forward a"},
	{"a member joins", "none", viewWith(func(b *fixture) { b.members = append(b.members, hold.Peer{Name: "d", StartID: 4}) }), "d: holderquery", "none, forward a"},

	{"a member asks for holders", "held", cAsks, "c: holds 1 by b", "held, here"},
	{"a member asks for holders", "none", cAsks, "", "none, forward a"},
	{"a member asks, and the holder is gone", "none", inTurn(abstains, gossipLosesA, cAsks), "c: holds 1 by a", "none, forward a"},
	{"a silent member is back", "held", inTurn(packetsPass("c"), passes(60*ms)), "c: holds 1 by b", "held, here"},
	{"a member stays in contact", "held", inTurn(packetsPass("c"), passes(60*ms), packetsPass("c"), passes(60*ms)), "", "held, here"},
	{"a member is back that knew the hold", "held", inTurn(passes(time.Second), cAsks, packetsPass("c"), passes(60*ms)), "", "held, here"},
	{"a member is unlisted", "held", inTurn(viewWith(func(b *fixture) { b.members[1].Unlisted = true }), passes(1500*ms)), "c: holds 1 by b", "held, here"},

	{"a message of an earlier run", "held", happens(&hold.Received{From: "c", StartID: 1, Message: &hold.HolderInfo{Hold: heldBy("c", 3)}}), "", "held, here"},
	{"a message in this node's name", "held", receives("b", &hold.HolderInfo{Hold: heldBy("c", 3)}), "", "held, here"},
	{"a message for an unknown partition", "held", receives("c", &hold.HolderInfo{PartitionID: 1, Hold: heldBy("c", 3)}), "", "held, here"},
	{"a check of an unknown partition failed", "none", happens(hold.CheckFailed{Partition: 1}), "", "none, forward a"},
	{"a message after the goodbye", "held", inTurn(happens(hold.Quit{}), cClaims), "", "none, failover a"},
}

var cRelays = happens(hold.RelayFound{Holder: "a", Through: "c"})

var relayRows = []row{
	{"a relay", "none", inTurn(cRelays, passes(980*ms)), "", "none, through c"},
	{"a relay expires", "none", inTurn(cRelays, passes(time.Second)), "", "none, forward a"},
	{"a relay, and the holder accepts packets", "none", inTurn(cRelays, packetsPass("a"), passes(20*ms)), "", "none, forward a"},
	{"a relay dies", "none", inTurn(cRelays, viewWith(func(b *fixture) { b.members = b.members[:1] }), passes(20*ms)), "", "none, forward a"},
	{"a relay refuses connections", "none", inTurn(cRelays, happens(hold.Unreachable{Name: "c", StartID: 3})), "", "none, forward a"},
	{"an earlier run of a relay refuses connections", "none", inTurn(cRelays, happens(hold.Unreachable{Name: "c", StartID: 1})), "", "none, through c"},
	{"a relay loses the holder", "none", inTurn(cRelays, aCheckFails), "", "none, forward a"},
	{"a relay, and the holder replies late", "none", inTurn(cRelays, receives("a", &hold.ClaimReply{Verdict: hold.VerdictHold})), "", "none, forward a"},
	{"a relay, and the holder restarts", "none", inTurn(cRelays, happens(&hold.Received{From: "a", StartID: 9,
		Message: &hold.HolderInfo{Hold: hold.Hold{Epoch: 3, StartID: 9, Holder: "a"}}})), "", "none, forward a"},
	{"the holder as its own relay", "none", happens(hold.RelayFound{Holder: "a", Through: "a"}), "", "none, forward a"},
	{"this node as the relay", "none", happens(hold.RelayFound{Holder: "a", Through: "b"}), "", "none, forward a"},
}
