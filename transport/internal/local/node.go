// Package local decides checks with real counters in one process, to try policies and to test
// integrations.
package local

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Node stands in for a whole cluster. It is a transport.Checker that holds all keys, and its
// clock moves only when Now is set. It wakes a waiter within the Check that makes room for it. It is
// not safe for concurrent use.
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
	key := n.hasher.Key(c.Key)
	n.limits = n.limits[:0]
	for i := range c.Limits {
		l := &c.Limits[i]
		n.limits = append(n.limits, table.LimitRequest{
			ID:          key.ID(l.Window, l.Scope),
			Limit:       l.Limit,
			Shadow:      l.Shadow,
			CountDenied: l.CountDenied,
			Refundable:  c.Refundable,
			Value:       key.Value(c.Value),
			Calendar:    l.CalendarAt(n.Now),
		})
	}
	if t := c.Tenant; t != nil {
		table.SetTenant(n.limits, table.Tenant{ID: key.Tenant(t.Name), Weight: t.Weight, Headroom: t.Headroom, Probe: t.Probe})
	}
	if w := c.Waiter; w != nil {
		table.SetWaiter(n.limits, w.ID, w.Waited, w.Left, w.Except)
	}
	if c.Each {
		d.Each = make([]bucket.State, len(c.Limits))
	}
	var err error
	switch p := n.Table.Partition(key.Partition(n.partitions)); {
	case c.Pause != 0:
		hits := (c.Pause + time.Millisecond - 1).Milliseconds()
		if c.Pause < 0 {
			hits = table.EndPause
		}
		err = p.Do(n.Now, n.limits, table.Job{Op: table.Pause}, hits, &d.Outcome)
	case c.Op != bucket.Ask:
		err = p.DoCheck(n.Now, n.limits, table.Job{Op: c.Op, ID: key.Job(c.Job)}, 0, c.Hits, c.Receipt, &d.Outcome)
	case c.Hits < 0:
		err = p.Refund(n.Now, n.limits, uint32(-c.Hits), c.Receipt, &d.Outcome)
	default:
		err = p.Take(n.Now, n.limits, uint32(c.Hits), &d.Outcome)
	}
	if w := c.Waiter; w != nil && w.Wake != nil && d.Turn == bucket.Queued {
		n.Table.Sleepers.Add(w.ID, w.Wake)
	}
	if err != nil || d.Full {
		d.By = -1
		d.Via = transport.ViaUnavailable
		d.Allowed = c.Unavailable != transport.Deny
	}
	return d
}
