package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
)

// After a claim, a split or a link failure, other members may have entries of this node's partitions.
// Until they have returned them, the table keeps a record of each release, settlement, refund and reset,
// so that these also apply to the returned entries.
//
// The node asks whether that time is over, with the messages of catchup.go. It is over when no member is
// missing, and each one knows all of this node's holds and has nothing to return for them.

// A mergeRound is a CatchUp that asks about all holds, and awaits its replies.
type mergeRound struct {
	sentAt     time.Duration // also identifies the round; 0: there is none
	responding uint64        // the members that responded when it was sent, including this node
	awaited    []string      // the members that have not replied; nil once the round has failed
}

// expectMerges makes the table record ends. The replies to an earlier round no longer count.
func (lp *loop) expectMerges() {
	lp.table.ExpectMerges(true)
	lp.mergeRound.awaited = nil
}

// meetMember must precede any exchange of entries. A node that has only served alone may have been a trial, or have had a
// wrong --join. Its hits add to the cluster's, but whoever has reset a caller on it has not seen the cluster's counter.
func (lp *loop) meetMember() {
	if !lp.hasNeverMetMember {
		return
	}
	lp.hasNeverMetMember = false
	for p := range ring.Partitions {
		lp.table.Partition(p).ConfineResets(lp.clock.Now())
		lp.tickIfDue()
	}
}

// ExpectsMerges reports whether a holder may not know all jobs of its keys, because other members may
// still return entries.
func (n *Node) ExpectsMerges() bool { return n.table.ExpectsMerges() }

// askForMerges starts a round, if the table expects merges and the previous round is over.
func (lp *loop) askForMerges() {
	isDue := lp.lastTick-lp.mergeRound.sentAt >= max(lp.cfg.Timers.AnnounceEvery, lp.machine.Timers().RoundTimeout)
	if !lp.table.ExpectsMerges() || !isDue || lp.Phase() == Starting || lp.side.MayBeApart() {
		return
	}
	members := lp.respondingMembers()
	for _, m := range lp.view.Members {
		if m.Name != lp.cfg.Name && m.Live() && !slices.Contains(members, m.Name) {
			return // it is about to count as missing
		}
	}
	query := &control.CatchUp{Round: uint64(lp.lastTick)}
	for p := range lp.machine.Holding {
		if h, _ := lp.machine.Hold(p); lp.holds(p) {
			query.Holds = append(query.Holds, hold.ConfirmedHold{PartitionID: hold.PartitionID(p), Epoch: h.Epoch})
		}
	}
	if len(members) == 0 || len(query.Holds) == 0 {
		lp.table.ExpectMerges(false)
		return
	}
	lp.mergeRound = mergeRound{sentAt: lp.lastTick, responding: uint64(1 + len(members)), awaited: members}
	for _, name := range members {
		lp.post(name, query)
	}
}

// recordMergeReply ends the expectation of merges with the last reply of a round.
func (lp *loop) recordMergeReply(from string, reply *control.CatchUpReply) {
	round := &lp.mergeRound
	switch {
	case reply.Round != uint64(round.sentAt) || len(round.awaited) == 0:
	case len(reply.Pending) > 0 || reply.Responding > round.responding: // or it hears a member that was not asked
		round.awaited = nil
	default:
		round.awaited = slices.DeleteFunc(round.awaited, func(name string) bool { return name == from })
		lp.table.ExpectMerges(len(round.awaited) > 0)
	}
}
