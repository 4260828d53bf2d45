package hold_test

import "github.com/stint-limiter/stint/node/internal/cluster/hold"

// The rows of the state table: learning of holds and pauses, replicas, handoffs. table_rounds_test.go
// has the rounds.

func nothing(b *fixture) []string { return nil }

func tickTooOld(b *fixture) []string {
	b.now += 101 * ms
	return b.do(hold.Tick{})
}

func hashKeyChanged(b *fixture) []string { return b.do(hold.HashKeyChanged{}) }

func receives(name string, m hold.Message) func(b *fixture) []string {
	return func(b *fixture) []string { return b.from(name, m) }
}

var holdRows = []row{
	{"a check", "none", nothing, "", "none, forward a"},
	{"a check", "copy", nothing, "", "copy, forward a"},
	{"a check", "held", nothing, "", "held, here"},
	{"a check", "unsure", nothing, "", "held, wait"},
	{"a check", "frozen", nothing, "", "frozen, wait"},
	{"a check", "returning", nothing, "", "returning, forward c"},

	{"the tick is too old", "none", tickTooOld, "paused", "none, forward a"},
	{"the tick is too old", "copy", tickTooOld, "paused", "copy, forward a"},
	{"the tick is too old", "held", tickTooOld, "paused; freeze; a: confirm 1; c: confirm 1", "held, wait"},
	{"the tick is too old", "frozen", tickTooOld, "paused; a: claim 3 against 2 by c in flight; c: claim 3 against 2 by c in flight", "frozen, wait"},
	{"the tick is too old", "returning", tickTooOld, "paused; c: return to 3 by c", "returning, forward c"},
	{"the tick is too old when a message comes", "held", func(b *fixture) []string {
		b.now += 101 * ms
		return b.from("c", &hold.HolderInfo{Hold: heldBy("c", 3)})
	}, "paused; freeze; a: confirm 1; c: confirm 1", "held, wait"},

	{"the lines are void", "none", hashKeyChanged, "clear lines", "none, forward a"},
	{"the lines are void", "copy", hashKeyChanged, "clear lines", "none, forward a"},
	{"the lines are void", "held", hashKeyChanged, "clear lines", "held, here"},

	{"a higher hold", "none", receives("c", &hold.HolderInfo{Hold: heldBy("c", 3)}), "", "none, forward c"},
	{"a higher hold", "copy", receives("c", &hold.HolderInfo{Hold: heldBy("c", 3)}), "", "copy, forward c"},
	{"a higher hold", "held", receives("c", &hold.HolderInfo{Hold: heldBy("c", 3)}), "stop holding for 3 by c; c: return to 3 by c", "returning, forward c"},
	{"a higher hold", "unsure", receives("c", &hold.HolderInfo{Hold: heldBy("c", 3)}), "stop holding for 3 by c; c: return to 3 by c", "returning, forward c"},
	{"a higher hold, from this handoff", "frozen", receives("c", &hold.HolderInfo{Hold: heldBy("c", 2)}), "stop holding, handed over to 2 by c", "copy, forward c"},
	{"a higher hold, not from this handoff", "frozen", receives("a", &hold.HolderInfo{Hold: heldBy("a", 3)}), "stop holding for 3 by a; a: return to 3 by a", "returning, forward a"},
	{"a higher hold of the same member, not from this handoff", "frozen", receives("c", &hold.HolderInfo{Hold: heldBy("c", 3)}), "stop holding for 3 by c; c: return to 3 by c", "returning, forward c"},
	{"a higher hold", "returning", receives("a", &hold.HolderInfo{Hold: heldBy("a", 5)}), "a: return to 5 by a", "returning, forward a"},
	{"a superseded hold", "returning", receives("a", &hold.HolderInfo{Hold: heldBy("a", 1)}), "a: holds 3 by c", "returning, forward c"},
	{"a superseded hold", "held", receives("a", &hold.HolderInfo{Hold: hold.Hold{Epoch: 1, StartID: 1, Holder: "a"}}), "a: holds 1 by b", "held, here"},

	{"the holder said goodbye", "none", func(b *fixture) []string {
		b.gone["a"], b.members, b.home = 1, b.members[1:], "b"
		return b.view()
	}, "c: claim 3 against 1 by a", "none, wait"},
	{"the holder was started again", "none", func(b *fixture) []string {
		b.home = "b"
		b.view()
		return b.do(&hold.Received{From: "a", StartID: 9, Message: &hold.HolderQuery{}})
	}, "a: holds 1 by a", "none, failover b"},
	{"a check failed", "none", func(b *fixture) []string { return b.do(hold.CheckFailed{Epoch: 1}) }, "a: claim 3 against 1 by a; c: claim 3 against 1 by a", "none, wait"},
	{"a check failed at an earlier holder", "returning", func(b *fixture) []string { return b.do(hold.CheckFailed{Epoch: 1}) }, "", "returning, forward c"},
	{"a check failed", "held", func(b *fixture) []string { return b.do(hold.CheckFailed{Epoch: 1}) }, "", "held, here"},
	{"a check failed", "frozen", func(b *fixture) []string { return b.do(hold.CheckFailed{Epoch: 1}) }, "", "frozen, wait"},
}

func fullSync(epoch, seq uint64) *hold.ReplicaBatch { return changesSince(epoch, 0, seq) }

// changesSince returns a message with changes; base 0: with everything.
func changesSince(epoch, base, seq uint64) *hold.ReplicaBatch {
	c := hold.ReplicaUpdate{Epoch: epoch, BaseSeq: base, Seq: seq}
	if base > 0 {
		c.BaseEpoch = epoch
	}
	return &hold.ReplicaBatch{Number: 10, List: []hold.ReplicaUpdate{c}}
}

var replicaRows = []row{
	{"a copy", "none", receives("a", fullSync(1, 4)), "store copy; a: copy stored", "copy, forward a"},
	{"a newer copy", "copy", receives("a", fullSync(1, 6)), "store copy; a: copy stored", "copy, forward a"},
	{"the same copy twice", "copy", receives("a", fullSync(1, 5)), "a: copy stored", "copy, forward a"},
	{"changes to the copy", "copy", receives("a", changesSince(1, 5, 6)), "store copy; a: copy stored", "copy, forward a"},
	{"changes to a copy that it does not have", "copy", receives("a", changesSince(1, 6, 7)), "a: copy refused, not base", "copy, forward a"},
	{"changes, without a copy", "none", receives("a", changesSince(1, 5, 6)), "a: copy refused, not base", "none, forward a"},
	{"a copy of a later holder", "copy", receives("c", fullSync(3, 1)), "store copy; c: copy stored", "copy, forward c"},
	{"a copy of a later holder", "held", receives("c", fullSync(3, 1)), "stop holding for 3 by c; c: return to 3 by c; c: copy refused, superseded", "returning, forward c"},
	{"a copy of an earlier holder", "held", receives("a", fullSync(1, 1)), "a: copy refused, superseded", "held, here"},
	{"a copy of an earlier holder", "frozen", receives("a", fullSync(1, 1)), "a: copy refused, superseded", "frozen, wait"},
	{"a copy", "returning", receives("c", fullSync(3, 1)), "c: copy refused, superseded", "returning, forward c"},
	{"a copy that does not fit", "none", func(b *fixture) []string {
		c := fullSync(1, 4)
		c.List[0].NoCapacity = true
		return b.from("a", c)
	}, "a: copy refused, no room", "none, forward a"},

	{"a drop", "copy", receives("a", &hold.DropReplica{Hold: heldBy("a", 1), Seq: 5, LastBatch: 9, Replica: "c"}), "clear lines", "none, forward a"},
	{"a drop for an older copy", "copy", receives("a", &hold.DropReplica{Hold: heldBy("a", 1), Seq: 4, LastBatch: 9, Replica: "c"}), "", "copy, forward a"},
	{"a drop that comes late", "copy", receives("a", &hold.DropReplica{Hold: heldBy("a", 1), Seq: 5, LastBatch: 8, Replica: "c"}), "", "copy, forward a"},
	{"a drop", "held", receives("a", &hold.DropReplica{Hold: heldBy("a", 1), Seq: 5, Replica: "c"}), "", "held, here"},
	{"a drop of a later holder", "returning", receives("c", &hold.DropReplica{Hold: heldBy("c", 3), Seq: 5, Replica: "a"}), "", "returning, forward c"},

	{"changes are due", "held", func(b *fixture) []string {
		return b.do(hold.ReplicationDue{Seq: func(int) uint64 { return 1 }})
	}, "a: copy, whole", "held, here"},
	{"changes are due", "unsure", func(b *fixture) []string {
		return b.do(hold.ReplicationDue{Seq: func(int) uint64 { return 1 }})
	}, "", "held, wait"},
	{"changes are due", "copy", func(b *fixture) []string {
		return b.do(hold.ReplicationDue{Seq: func(int) uint64 { return 1 }})
	}, "", "copy, forward a"},

	{"a return", "held", receives("a", &hold.Return{Hold: heldBy("b", 1), Number: 4}), "merge return; a: returned true", "held, here"},
	{"a return", "unsure", receives("a", &hold.Return{Hold: heldBy("b", 1), Number: 4}), "a: returned false", "held, wait"},
	{"a return", "frozen", receives("a", &hold.Return{Hold: heldBy("b", 1), Number: 4}), "a: returned false", "frozen, wait"},
	{"a return", "copy", receives("c", &hold.Return{Hold: heldBy("a", 1), Number: 4}), "c: returned false", "copy, forward a"},
	{"a return is acknowledged", "returning", func(b *fixture) []string {
		return b.from("c", &hold.ReturnReply{Number: lastSent[*hold.Return](b, "c").Number, OK: true, Hold: heldBy("c", 3)})
	}, "", "copy, forward c"},
	{"a return is not acknowledged", "returning", func(b *fixture) []string {
		return b.from("c", &hold.ReturnReply{Number: lastSent[*hold.Return](b, "c").Number, Hold: heldBy("a", 5)})
	}, "a: return to 5 by a", "returning, forward a"},
	{"lines were returned, and there is a later holder", "returning", func(b *fixture) []string {
		b.from("c", &hold.ReturnReply{Number: lastSent[*hold.Return](b, "c").Number, OK: true, Hold: heldBy("c", 3)})
		return b.from("a", &hold.HolderInfo{Hold: heldBy("a", 5)})
	}, "a: return to 5 by a", "returning, forward a"},
}

// handoffFromA hands the partition over from a to b, which has the copy up to change 5.
func handoffFromA(h hold.Hold) *hold.Handoff {
	return &hold.Handoff{SenderHold: heldBy("a", 1), Hold: h, Generation: generationOf(heldBy("a", 1)), Base: hold.Version{Epoch: 1, StartID: 1, Seq: 5}, Seq: 7}
}

func withHomeHere(do func(b *fixture) []string) func(b *fixture) []string {
	return func(b *fixture) []string {
		b.home = "b"
		b.view()
		return do(b)
	}
}

var handoffs = []row{
	{"a handoff", "copy", withHomeHere(receives("a", handoffFromA(heldBy("b", 2)))), "start holding 2 by b, handed; a: handoff taken; a: holds 2 by b; c: holds 2 by b", "held, here"},
	{"a handoff", "none", withHomeHere(receives("a", handoffFromA(heldBy("b", 2)))), "a: handoff refused, not base", "none, forward a"},
	{"a handoff that needs a newer copy", "copy", withHomeHere(receives("a", &hold.Handoff{Hold: heldBy("b", 2), Base: hold.Version{Epoch: 1, StartID: 1, Seq: 6}})), "a: handoff refused, not base", "copy, forward a"},
	{"a handoff, but the home is another", "copy", receives("a", handoffFromA(heldBy("b", 2))), "a: handoff refused, superseded", "copy, forward a"},
	{"a handoff by a leaver, but the home is another", "copy", func(b *fixture) []string {
		f := handoffFromA(heldBy("b", 2))
		f.Leaving = true
		return b.from("a", f)
	}, "start holding 2 by b, handed; a: handoff taken; a: holds 2 by b; c: holds 2 by b", "held, here"},
	{"a handoff to an earlier start", "copy", withHomeHere(receives("a", handoffFromA(hold.Hold{Epoch: 2, StartID: 1, Holder: "b"}))), "a: handoff refused, superseded", "copy, forward a"},
	{"a handoff that does not fit", "copy", withHomeHere(func(b *fixture) []string {
		return b.do(&hold.Received{From: "a", StartID: 1, Message: handoffFromA(heldBy("b", 2))})
	}), "a: handoff refused, no room", "copy, forward a"},
	{"a handoff below the floor", "copy", withHomeHere(func(b *fixture) []string {
		b.from("c", &hold.Probe{Target: heldBy("b", 1), Epoch: 5})
		return b.from("a", handoffFromA(heldBy("b", 2)))
	}), "a: handoff refused, not ready", "copy, forward a"},
	{"a handoff that it refused before", "copy", func(b *fixture) []string {
		b.from("a", handoffFromA(heldBy("b", 2)))
		b.home = "b"
		b.view()
		return b.from("a", handoffFromA(heldBy("b", 2)))
	}, "a: handoff refused, not ready", "copy, forward a"},
	{"a handoff while leaving", "copy", withHomeHere(func(b *fixture) []string {
		b.do(hold.Leave{})
		return b.from("a", handoffFromA(heldBy("b", 2)))
	}), "a: handoff refused, superseded", "copy, forward a"},
	{"a handoff twice", "copy", withHomeHere(func(b *fixture) []string {
		b.from("a", handoffFromA(heldBy("b", 2)))
		return b.from("a", handoffFromA(heldBy("b", 2)))
	}), "a: handoff taken", "held, here"},
	{"a handoff", "held", receives("a", handoffFromA(heldBy("b", 2))), "a: handoff refused, superseded", "held, here"},
	{"a handoff", "frozen", receives("a", handoffFromA(heldBy("b", 2))), "a: handoff refused, superseded", "frozen, wait"},
	{"a handoff", "returning", receives("a", handoffFromA(heldBy("b", 4))), "a: handoff refused, superseded", "returning, forward c"},

	{"the home is another, and has the whole copy", "held", func(b *fixture) []string {
		b.do(hold.ReplicationDue{Seq: func(int) uint64 { return 5 }})
		b.home = "a"
		k := lastSent[*hold.ReplicaBatch](b, "a")
		b.view()
		return b.from("a", &hold.ReplicaBatchReply{Number: k.Number})
	}, "acknowledged; a: holds 1 by b; c: holds 1 by b; freeze; a: handoff 2 by a", "frozen, wait"},
	{"the handoff is acknowledged", "frozen", func(b *fixture) []string {
		return b.from("c", &hold.HandoffReply{Offered: heldBy("c", 2), OK: true, Hold: heldBy("c", 2)})
	}, "stop holding, handed over to 2 by c", "copy, forward c"},
	{"the handoff is refused", "frozen", func(b *fixture) []string {
		return b.from("c", &hold.HandoffReply{Offered: heldBy("c", 2), Result: hold.StoreSuperseded, Floor: 3})
	}, "unacknowledged; thaw", "held, here"},
	{"the handoff is refused: no other for a second", "frozen", func(b *fixture) []string {
		b.from("c", &hold.HandoffReply{Offered: heldBy("c", 2), Result: hold.StoreSuperseded, Floor: 3})
		return b.wait(900 * ms)
	}, "", "held, here"},
	{"the handoff is refused because of a higher hold", "frozen", func(b *fixture) []string {
		return b.from("c", &hold.HandoffReply{Offered: heldBy("c", 2), Result: hold.StoreSuperseded, Hold: heldBy("a", 3), Floor: 3})
	}, "stop holding for 3 by a; a: return to 3 by a", "returning, forward a"},
	{"the handoff gets no answer at first", "frozen", func(b *fixture) []string { b.now += 40 * ms; return b.do(hold.RunTimers{}) }, "c: handoff 2 by c", "frozen, wait"},
	{"the handoff gets no answer in time", "frozen", func(b *fixture) []string {
		b.wait(120 * ms)
		b.now += 15 * ms
		return b.do(hold.RunTimers{})
	}, "a: claim 3 against 2 by c in flight; c: claim 3 against 2 by c in flight", "frozen, wait"},
	{"the receiver of the handoff was started again", "frozen", func(b *fixture) []string {
		b.do(&hold.Received{From: "c", StartID: 9, Message: &hold.HolderQuery{}})
		b.now += 2 * ms
		return b.do(hold.RunTimers{})
	}, "a: claim 3 against 2 by c in flight; c: claim 3 against 2 by c in flight", "frozen, wait"},
}
