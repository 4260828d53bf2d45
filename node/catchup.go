package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A rejoining node (side/minority.go) gets no entries for a partition that the other side has not held: the
// split was short, or it was only a stall, or the node's hold has begun or resumed since the healing.
// So it asks all members that respond whether any entries are still to come:
//
//	rejoining ──CatchUp: my holds that have not caught up────────────────────────────► each member
//	rejoining ◄──CatchUpReply: of these, I know another hold or have entries to return── each member
//
// A partition that no member names has caught up. The next round asks about the others again.

// A catchUpRound is a CatchUp that awaits its replies.
type catchUpRound struct {
	query   *control.CatchUp
	sentAt  time.Duration  // when it was last sent
	asked   []string       // the other members that responded when it was first sent, sorted
	awaited []string       // the members that have not replied
	epochs  map[int]uint64 // by partition: the holds that no reply has named
}

// catchUp starts a round, or repeats the question to the members that are late. It runs while the node hears a majority again.
func (lp *loop) catchUp() {
	late := lp.catchUpRound
	if late != nil && lp.lastTick-late.sentAt < lp.machine.Timers().RoundTimeout {
		return
	}
	members := lp.respondingMembers()
	slices.Sort(members)
	if late != nil && slices.Equal(members, late.asked) { // the replies so far stay valid
		late.sentAt = lp.lastTick
		for _, name := range late.awaited {
			lp.post(name, late.query)
		}
		return
	}
	lp.catchUpRound = nil
	query := &control.CatchUp{Round: uint64(lp.lastTick)}
	round := &catchUpRound{query: query, sentAt: lp.lastTick, asked: members, awaited: slices.Clone(members), epochs: map[int]uint64{}}
	for p := range lp.machine.Holding {
		if h, _ := lp.machine.Hold(p); lp.holds(p) && !lp.rejoin.caughtUp[p].Load() {
			round.epochs[p] = h.Epoch
			query.Holds = append(query.Holds, hold.ConfirmedHold{PartitionID: hold.PartitionID(p), Epoch: h.Epoch})
		}
	}
	if len(query.Holds) == 0 {
		return
	}
	lp.catchUpRound = round
	for _, name := range members {
		lp.post(name, query)
	}
}

// respondingMembers returns the other members that respond to this node. It includes those that have
// joined during the split, because they hold partitions too.
func (lp *loop) respondingMembers() (names []string) {
	lp.contacts.eachLink(func(c *contact, _ *peerLink) {
		if lp.responds(c) {
			names = append(names, c.name)
		}
	})
	return names
}

// replyToCatchUp tells a rejoining member which of its partitions may still get entries from this
// node. A node that knows the member's hold no longer decides, and has begun any return.
func (lp *loop) replyToCatchUp(startID uint64, query *control.CatchUp) *control.CatchUpReply {
	reply := &control.CatchUpReply{Round: query.Round, Responding: uint64(1 + len(lp.respondingMembers()))}
	for _, x := range query.Holds {
		known, state := lp.machine.Hold(x.Partition())
		if known.Epoch != x.Epoch || known.StartID != startID || state == hold.StateReturning {
			reply.Pending = append(reply.Pending, x.PartitionID)
		}
	}
	return reply
}

// recordCatchUpReply ends the round with its last reply.
func (lp *loop) recordCatchUpReply(from string, reply *control.CatchUpReply) {
	round := lp.catchUpRound
	if round == nil || reply.Round != round.query.Round {
		return
	}
	for _, id := range reply.Pending {
		delete(round.epochs, id.Partition())
	}
	if reply.Responding > uint64(1+len(round.asked)) {
		// The sender hears a member that was not asked. That member may hold a partition that this
		// node has claimed, at a lower epoch. Against a hold from before the split its epoch would
		// be higher, and the sender would know it.
		splitBegan := lp.side.MinoritySince() - 3*lp.maxSilence
		for p := range round.epochs {
			if lp.machine.HeldSince(p) >= splitBegan {
				delete(round.epochs, p)
			}
		}
	}
	round.awaited = slices.DeleteFunc(round.awaited, func(name string) bool { return name == from })
	if len(round.awaited) > 0 {
		return
	}
	lp.catchUpRound = nil
	for p, epoch := range round.epochs {
		if h, _ := lp.machine.Hold(p); lp.holds(p) && h.Epoch == epoch {
			lp.setCaughtUp(p)
		}
	}
}
