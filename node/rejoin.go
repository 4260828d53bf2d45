package node

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/condtimer"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// With on_split deny, the minority of a network partition decides nothing, and the majority must be
// able to decide throughout. That includes the healing (split.go), during which a node of the
// minority may hold partitions:
//
//   - It has claimed them meanwhile. If its hold is the higher one, the majority's holder steps down
//     and returns its entries. So a node abstains from claims while it can decide none of its checks.
//   - It is their home, and the majority hands them back.
//
// So a rejoining node does not wait for the end of the healing. It decides in each partition as soon
// as that has caught up: it has what the majority has spent. Until then, checks wait, and the node
// does not hand the partition to the majority, which would decide at once.
//
// A partition has caught up when the other side hands it off or returns its entries, or when no
// member has any to return (catchup.go).

// A rejoin is the state of a minority that checks read. Only the loop writes its first fields.
type rejoin struct {
	// resumed says that a stall has just ended. The silence of the others may be only this node's
	// own, so checks wait as they do while it rejoins.
	resumed   atomic.Bool
	rejoining atomic.Bool // Node.split is a minority, but the node hears a majority again
	caughtUp  [ring.Partitions]atomic.Bool

	usesDeny   atomic.Bool // a check has had on_split deny, or the node has started in a minority
	hasDecided atomic.Bool // a check in this minority has had an on_split that lets it decide
}

// A minority is the loop's record of the time in which the node is one. The zero value means that it
// is not.
type minority struct {
	since time.Duration
	// apart has the start IDs of the members on the other side, by name. It is nil if the node has
	// no roster, or has heard a majority all along.
	apart      map[string]uint64
	caughtUpAt time.Duration // when a partition last caught up
	round      *catchUpRound // nil: none is in flight
	abstains   bool
	// steady is how long the node has missed the same members, with no majority in reach. missing has
	// those members.
	steady  condtimer.Timer
	missing []string
}

// claimLead is hold.Config.ClaimLead. A restart takes two handoffs. A larger lead would use up the bits
// that a receipt has for the epoch.
const claimLead = 6

// unknownRun stands for the start ID of a member that this node knows only from the roster.
const unknownRun = math.MaxUint64

// setOnce sets a flag that many goroutines share, without writing to it again.
func setOnce(flag *atomic.Bool) {
	if !flag.Load() {
		flag.Store(true)
	}
}

// refuses reports whether this side decides no checks with this on_split, in any partition.
func (r *rejoin) refuses(s *split, o transport.OnSplit) bool {
	if !s.decidesNothing(o) {
		setOnce(&r.hasDecided)
		return false
	}
	setOnce(&r.usesDeny)
	return !r.rejoining.Load() && !r.resumed.Load()
}

// effectOf returns what a split means for a check of a partition that this node holds, and lowers the
// limits accordingly.
func (r *rejoin) effectOf(s *split, o transport.OnSplit, partition int, limits []table.LimitRequest) splitEffect {
	switch {
	case r.refuses(s, o):
		return splitUnavailable
	case !s.decidesNothing(o):
		return s.lowerLimits(o, limits)
	case r.caughtUp[partition].Load():
		return splitDecide
	}
	return splitWait
}

// excuseSilence gives the members time to respond after a stall of this node, unless it was cut off
// from them before.
func (lp *loop) excuseSilence() {
	if !lp.split.Load().isMinority() || lp.rejoin.rejoining.Load() {
		lp.resumedAt = lp.lastTick
		lp.rejoin.resumed.Store(true)
	}
}

// updateRejoin follows the split.
func (lp *loop) updateRejoin() {
	if lp.rejoin.resumed.Load() && lp.lastTick-lp.resumedAt > lp.maxSilence {
		lp.rejoin.resumed.Store(false)
	}
	m, isMinority := &lp.minority, lp.split.Load().isMinority()
	switch {
	case !isMinority && m.since == 0:
		return
	case !isMinority:
		lp.rejoin.rejoining.Store(false)
		lp.forgetCaughtUp()
		lp.setAbstains(false)
		*m = minority{}
		return
	case m.since == 0:
		m.since = max(lp.lastTick, 1)
		lp.rejoin.hasDecided.Store(false)
	}
	hearsMajority := lp.hearsMajority()
	usesDeny := lp.cfg.OnSplit == transport.SplitDeny || lp.rejoin.usesDeny.Load()
	if hearsMajority {
		lp.rejoin.rejoining.Store(true)
		if usesDeny { // no other check waits for a partition to catch up
			lp.catchUp()
		}
	} else {
		lp.stayApart()
	}
	lp.reuniteMinority()
	lp.setAbstains(!hearsMajority && usesDeny && !lp.rejoin.hasDecided.Load())
}

// hearsMajority reports whether most members respond. They exchange holds and entries from then on,
// although gossip may list them as dead for seconds longer.
func (lp *loop) hearsMajority() bool {
	isOnSide := func(name string) bool { return name == lp.cfg.Name || lp.responds(name) }
	return lp.roster.Exists() && lp.roster.Count(lp.roster.members, isOnSide).IsMajority()
}

func (lp *loop) responds(name string) bool {
	return time.Since(lp.lastResponse(lp.contacts.get(name))) <= lp.maxSilence
}

// stayApart runs while the node hears no majority.
func (lp *loop) stayApart() {
	m := &lp.minority
	// Entries of the other side may arrive a moment before its members count as heard.
	if wasRejoining := lp.rejoin.rejoining.Swap(false); wasRejoining || lp.lastTick-m.caughtUpAt > lp.cfg.Timers.AnnounceEvery {
		lp.forgetCaughtUp()
	}
	m.round = nil
	for _, name := range lp.side.Missing {
		if m.apart == nil {
			m.apart = map[string]uint64{}
		}
		member, known := lp.view.Get(name)
		if isStarting := known && member.Live() && !member.Serving; m.apart[name] == 0 && !isStarting { // that has no entries
			m.apart[name] = cmp.Or(member.StartID, unknownRun)
		}
	}
}

// reuniteMinority stops counting members as apart that are back, but have no majority either. Otherwise
// they would get none of their partitions for as long as the others are missing.
func (lp *loop) reuniteMinority() {
	m, all := &lp.minority, lp.roster.members
	if m.apart == nil {
		return
	}
	// This also counts the members that only others hear, because those others may be in a majority.
	reachesMajority := lp.roster.Count(all, func(name string) bool { return all[name].Heard }).IsMajority()
	isSteady := !reachesMajority && slices.Equal(m.missing, lp.side.Missing)
	m.missing = lp.side.Missing
	if m.steady.Observe(lp.lastTick, isSteady) >= mergeTime*lp.cfg.Timers.AnnounceEvery {
		maps.DeleteFunc(m.apart, func(name string, _ uint64) bool { return !slices.Contains(m.missing, name) })
	}
}

// receivedFrom records that a member has handed a partition to this node, or has returned its entries.
func (lp *loop) receivedFrom(member string, partition int) {
	if m := &lp.minority; m.since != 0 && (m.apart == nil || m.apart[member] != 0) {
		lp.setCaughtUp(partition)
	}
}

func (lp *loop) setCaughtUp(partition int) {
	lp.rejoin.caughtUp[partition].Store(true)
	lp.minority.caughtUpAt = max(lp.lastTick, 1)
}

func (lp *loop) forgetCaughtUp() {
	if lp.minority.caughtUpAt == 0 {
		return
	}
	lp.minority.caughtUpAt = 0
	for p := range lp.rejoin.caughtUp {
		lp.rejoin.caughtUp[p].Store(false)
	}
}

// withholds reports whether a partition must not be handed to a member yet. It is
// hold.Config.Withholds. A member that has restarted has nothing to return.
func (lp *loop) withholds(partition int, to hold.Peer) bool {
	run := lp.minority.apart[to.Name]
	return (run == to.StartID || run == unknownRun) && !lp.rejoin.caughtUp[partition].Load()
}

func (lp *loop) setAbstains(abstains bool) {
	if lp.minority.abstains != abstains {
		lp.minority.abstains = abstains
		lp.step(hold.Abstain{On: abstains})
	}
}
