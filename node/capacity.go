package node

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// When the table is full:
//
//   - Entries that are denying are always stored, and so are their replicas. They recall the memory
//     that the table has lent, if they must.
//   - Other entries stay in the order of their worth, whether they are held, replicated or arriving.
//     Of two that are worth the same, the replica goes.
//   - The log warns of evicted and omitted entries, and if a member's departure would cause them.

// prepare stages received entries in pr. This node will hold a partition whose home it is, and the
// entries of a leaving member must go somewhere.
func (lp *loop) prepare(pr *table.Prepared, from string, partition int, entries *table.Export) error {
	part := lp.table.Partition(partition)
	now := lp.clock.Now()
	r := lp.ring.Load()
	if sender, _ := lp.view.Get(from); r != nil && (r.Home(partition) == lp.cfg.Name || sender.Leaving) {
		return part.PrepareToHold(pr, now, entries)
	}
	return part.PrepareWhatFits(pr, now, entries)
}

// SetMaxEntries changes the capacity of the table. Excess entries are evicted within seconds,
// except those that are denying.
func (n *Node) SetMaxEntries(entries int) { n.table.SetMaxEntries(entries) }

// SetRecall names the function that gives back the capacity that SetMaxEntries has taken for a loan.
// See [table.Table.SetRecall].
func (n *Node) SetRecall(recall func(entries int64) bool) { n.table.SetRecall(recall) }

// IsHalfEmpty reports whether the table uses at most half of its capacity.
func (n *Node) IsHalfEmpty() bool {
	s := n.table.Stats()
	return 2*s.Entries <= s.Max
}

// Entries returns how many entries the table has.
func (n *Node) Entries() int64 { return n.table.Stats().Entries }

// EntryBytes returns the memory that the table's entries use.
func (n *Node) EntryBytes() int64 { return n.table.Stats().Bytes }

// warnFullEvery is the time between two warnings that the table is full, or would be after a leave.
const warnFullEvery = 10 * time.Minute

// fillAfterLeave returns the utilization of this table after one serving member has left and the
// others have taken over its entries. 1 is full. Each entry is stored on replicas+1 members, if
// there are that many. It returns 0 if this node is alone.
func fillAfterLeave(entries, capacity, serving, replicas int) float64 {
	if serving < 2 || capacity <= 0 {
		return 0
	}
	perMember := func(members int) float64 { return float64(min(replicas+1, members)) / float64(members) }
	return float64(entries) / float64(capacity) * perMember(serving-1) / perMember(serving)
}

// reportTable warns if entries are evicted early, or would be if a member left now.
func (lp *loop) reportTable() {
	s, capacity := lp.table.Stats(), lp.table.MaxEntries()
	serving := 0
	for _, m := range lp.view.Members {
		if m.Live() && !m.Leaving && (m.Serving || m.Name == lp.cfg.Name) {
			serving++
		}
	}
	replicas := max(lp.cfg.Replicas, 1)
	if lp.cfg.NoReplication {
		replicas = 0
	}
	fill := fillAfterLeave(int(s.Entries), capacity, serving, replicas)
	lp.loopStats.FillAfterLeave = fill
	if lost := s.Evicted + s.Skipped; lost > lp.lostLogged && lp.mayWarn("the table is full", warnFullEvery) {
		lp.log.Warn("counter table is full",
			"lines", s.Entries, "max_lines", capacity, "forgotten", s.Evicted, "without_copy", s.Skipped,
			"hint", "counters are evicted early or not replicated, except those that are denying; "+moreMemory)
		lp.lostLogged = lost
	}
	if fill > 1 && s.Entries < int64(capacity) && lp.mayWarn("a leave would fill the table", warnFullEvery) {
		lp.log.Warn("counter table has no headroom for a handoff",
			"lines", s.Entries, "max_lines", capacity, "serving", serving,
			"hint", "if a member leaves now, counters that are not denying are evicted; before a deploy, "+moreMemory)
	}
}

// moreMemory names --max-counters last, because its default already fills the memory limit.
const moreMemory = "add a node, or give this one more memory; if it has memory to spare, raise --max-counters"

// CountRefusedWaiter counts a request that could not wait, because its integration has too many waiters.
func (n *Node) CountRefusedWaiter() { n.table.CountRefusedWaiter() }
