// Package local decides checks with real counters in one process, to try policies and to test
// integrations.
package local

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/local/tablecheck"
)

// A Node stands in for a whole cluster. It is a transport.Checker that holds all keys, and its
// clock moves only when Now is set. It wakes a waiter within the Check that makes room for it. Its
// on_full and failure_mode are a node's defaults. It is not safe for concurrent use.
type Node struct {
	Now   bucket.Instant
	Table *table.Table

	partitions int
	hasher     table.Hasher
	limits     []table.LimitRequest
}

// New returns a node with no counters and capacity for maxEntries of them.
func New(now bucket.Instant, partitions, maxEntries int) *Node {
	n := &Node{
		Now:        now,
		Table:      table.NewTable(table.Config{Partitions: partitions, MaxEntries: maxEntries}),
		partitions: partitions,
		hasher:     table.NewHasher(nil),
	}
	for i := range partitions {
		n.Table.Partition(i).SetState(table.Open, 1)
	}
	return n
}

func (n *Node) Check(r *transport.Request) {
	r.Decisions = r.Decisions[:0]
	for i := range r.Checks {
		r.Decisions = append(r.Decisions, n.decide(&r.Checks[i]))
	}
}

func (n *Node) decide(c *transport.Check) (d transport.Decision) {
	key := n.hasher.Key(codekey.CounterName(c.Key))
	n.limits = tablecheck.AppendLimits(n.limits[:0], n.Now, c, key)
	if c.Each {
		d.Each = make([]bucket.State, len(c.Limits))
	}
	check := tablecheck.Check{Limits: n.limits, Job: tablecheck.JobOf(c, key), Hits: tablecheck.HitsOf(c), Receipt: c.Receipt}
	err := check.Decide(n.Table.Partition(key.Partition(n.partitions)), n.Now, &d.Outcome)
	switch w := c.Waiter; {
	case err != nil:
		tablecheck.ApplyFailureMode(transport.Allow, c, &d)
	case d.Full:
		tablecheck.ApplyOnFull(transport.ByDefault, transport.Allow, c, &d)
	case w != nil && w.Wake != nil && d.Turn == bucket.Queued:
		n.Table.Sleepers.Add(w.ID, w.Wake)
	}
	return d
}
