package node

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/lease"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/transport"
)

// sharedStats has the counters behind Stats that many goroutines increment. The loop counts the
// rest in loop.loopStats.
type sharedStats struct {
	decisions                                 [decisionShards]decisionCounts
	workspaces                                atomic.Uint32 // how many were created
	jobs                                      [bucket.Ops][jobResults]atomic.Uint64
	jobHits                                   [bucket.Ops]atomic.Uint64
	keyPauses                                 [pauseResults]atomic.Uint64
	retried, moved, relayed, relayedForOthers atomic.Uint64
	extended                                  atomic.Uint64
	leasesGranted, hitsLeased, hitsReturned   atomic.Uint64
}

// decisionShards spreads the counts of decisions, so that processors do not take turns with one cache line.
const decisionShards = 16

// decisionCounts is one shard. Each workspace has one, and a workspace tends to stay on its processor.
type decisionCounts struct {
	byVia [transport.Vias][2]atomic.Uint64 // denied and allowed
	_     [64]byte                         // avoids false sharing with the next shard
}

// nextShard returns the shard for a new workspace.
func (s *sharedStats) nextShard() *decisionCounts {
	return &s.decisions[s.workspaces.Add(1)%decisionShards]
}

// add counts decisions. Most of a batch are alike, and take one atomic addition together.
func (c *decisionCounts) add(decisions []transport.Decision) {
	for from, to := 0, 0; from < len(decisions); from = to {
		d := &decisions[from]
		to = from + 1
		for to < len(decisions) && decisions[to].Via == d.Via && decisions[to].Allowed == d.Allowed {
			to++
		}
		allowed := 0
		if d.Allowed {
			allowed = 1
		}
		c.byVia[d.Via][allowed].Add(uint64(to - from))
	}
}

// The results of a check of a job.
const (
	jobAllowed = iota
	jobDenied
	jobRepeated
	jobUnavailable
	jobResults
)

var jobResultNames = [jobResults]string{"allowed", "denied", "repeated", "unavailable"}

// countJob counts the response to a check of a job.
func (s *sharedStats) countJob(c *transport.Check, d *transport.Decision) {
	result := jobDenied
	switch {
	case d.Via == transport.ViaUnavailable || d.Via == transport.ViaFull:
		result = jobUnavailable
	case d.Repeat:
		result = jobRepeated
	case d.Allowed:
		result = jobAllowed
		s.jobHits[c.Op].Add(uint64(max(c.Hits, 0)))
	}
	s.jobs[c.Op][result].Add(1)
}

// Stats are a node's metrics. Gauges say "now"; all other fields only increase.
type Stats struct {
	// Decisions counts the checks that callers have sent to this node, by transport.Via: denied [0]
	// and allowed [1].
	Decisions [transport.Vias][2]uint64
	// Jobs counts the checks of jobs that callers have sent to this node, by operation (bucket.Op)
	// and result: allowed, denied, repeated, unavailable. JobHits has the hits of those that were
	// allowed, by operation.
	Jobs             map[string]map[string]uint64
	JobHits          map[string]uint64
	Retried          uint64 // forwarded checks that were sent again
	Extended         uint64 // checks that waited past their deadline, because this node had stalled
	Moved            uint64 // `moved` responses from other members
	Relayed          uint64 // checks that a relay passed on, because this node did not reach the holder
	RelayedForOthers uint64 // checks that this node passed on as a relay
	// KeyPauses counts the pauses that callers have sent to this node, by result: applied, unsupported,
	// unavailable.
	KeyPauses map[string]uint64
	// EndsWaiting is how many settlements and rollbacks wait for a holder now. EndsDelivered counts
	// those that were decided after all, and EndsDropped those that were given up.
	EndsWaiting                int
	EndsDelivered, EndsDropped uint64
	// FillAfterLeave is how full this node's table would be if a member left now: 1 is full. 0:
	// there is no other member.
	FillAfterLeave float64

	// LeasesGranted counts the leases that this node has granted, HitsLeased their hits, and
	// HitsReturned the hits that came back unused.
	LeasesGranted, HitsLeased, HitsReturned uint64
	// Leases describes this node's lease cache. It is zero if Config.NoLeases is set.
	Leases lease.Stats

	Held   int64  // partitions that this node holds now
	Opened uint64 // partitions that this node began to hold
	// HeldBecause counts them by reason: began, handed, copied, reset. And those that it kept after
	// a stall: resumed.
	HeldBecause map[string]uint64
	// Restarted counts the partitions with reason copied that had no known holder, because all
	// members had stopped.
	Restarted uint64
	// Resets counts partitions whose hits were lost, by cause. crash: no member had a replica.
	// hash-key: this node adopted the hash key of other members. unknown: always 0, kept for
	// compatibility.
	Resets     map[string]uint64
	Released   uint64 // partitions that this node no longer holds
	HandedOver uint64 // those of them that it handed off, and no other member claimed
	// FreezeTime is how long partitions were frozen in all handoffs together. LongestFreeze is the
	// longest freeze, for a handoff or after a stall.
	FreezeTime, LongestFreeze time.Duration
	Merges                    uint64        // messages with returned entries that were merged
	EntriesSent               uint64        // entries in replication messages, handoffs and returns
	Pauses                    uint64        // stalls of this node
	PausedFor                 time.Duration // their total duration
	// TimeoutFactor multiplies the timeouts between nodes. It is 1 unless a member is short of CPU.
	TimeoutFactor int
	IsShortOfCPU  bool

	// RelayedControl counts the control messages that went through a third member.
	RelayedControl RelayCounts

	// Counts has the partitions by state.
	Counts hold.Counts
	// Unheld is how many partitions have no holder now, as far as this node knows. It is 0 while
	// the node starts.
	Unheld int
	// Incoming has the partitions of Counts.HomeNotHeld by their holder. "": this node knows none.
	Incoming map[string]int
	// LastMove has the partitions that came to this node last. Zero: none has come yet.
	LastMove Move
	// ReplicationLag is about the age of the oldest change that no other member has acknowledged, now.
	ReplicationLag time.Duration
	// Visible is how many of the Whole cluster's members this node reaches now.
	Visible, Whole int
	// Missing has the members of the roster that do not respond, and Newcomers the members that serve
	// but are not in the roster yet.
	Missing   []MissingMember
	Newcomers []string
	// IsOnlyMember says that the node has a roster, and that the cluster should have no other member.
	IsOnlyMember bool

	Table   table.Stats
	Control *control.Stats
	// Snapshot is nil if the node keeps none.
	Snapshot *snapshot.Stats
	// Peers has the stats of the client of each other member, by name.
	Peers map[string]PeerStats
	// Slow lists the members that often responded late in the last seconds. A response is late
	// after LateAfter.
	Slow      []ResponseCounts
	LateAfter time.Duration
}

// PeerStats describes the client of one peer.
type PeerStats struct {
	*peer.ClientStats
	Healthy   bool
	RoundTrip time.Duration // 0: not known yet
}

// newLoopStats returns the loop's initial stats. They include every reason and cause, so that
// metrics show zeros too.
func newLoopStats() Stats {
	s := Stats{HeldBecause: map[string]uint64{}, Resets: map[string]uint64{"crash": 0, "unknown": 0, "hash-key": 0}}
	for why := hold.ReasonInitial; why <= hold.ReasonResumed; why++ {
		s.HeldBecause[why.String()] = 0
	}
	return s
}

// publishStats publishes the loop's counters and current state.
func (lp *loop) publishStats() {
	s := lp.loopStats
	s.HeldBecause, s.Resets = maps.Clone(s.HeldBecause), maps.Clone(s.Resets)
	s.Counts, s.Incoming = lp.machine.Counts(), lp.machine.IncomingByHolder()
	if lp.Phase() == Serving {
		s.Unheld = lp.machine.Unheld()
	}
	_, s.ReplicationLag = lp.machine.ReplicationLag(lp.changes)
	s.Missing, s.Newcomers = lp.missingMembers(), lp.side.Newcomers()
	s.IsOnlyMember = len(lp.side.Holders()) == 1 && lp.side.Count().IsWhole()
	s.Whole = max(lp.side.Count().Whole, 1)
	s.Visible = s.Whole
	if x := lp.split.Load(); x != nil {
		s.Visible, s.Whole = x.Visible, x.Whole
	}
	lp.published.Store(&s)
}

// Stats returns the current stats. If the loop is stalled or has ended, its part is what it last
// published. The loop must not call it.
func (n *Node) Stats() Stats {
	n.callInLoop(loopTimeout, (*loop).publishStats)
	s := *n.published.Load()
	s.Retried = n.stats.retried.Load()
	s.Extended = n.stats.extended.Load()
	s.Moved = n.stats.moved.Load()
	s.Relayed = n.stats.relayed.Load()
	s.RelayedForOthers = n.stats.relayedForOthers.Load()
	s.LeasesGranted = n.stats.leasesGranted.Load()
	s.HitsLeased = n.stats.hitsLeased.Load()
	s.HitsReturned = n.stats.hitsReturned.Load()
	ends := n.ends.Stats()
	s.EndsWaiting, s.EndsDelivered, s.EndsDropped = ends.Waiting, ends.Delivered, ends.Dropped
	s.Table = n.table.Stats()
	s.Leases = n.leases.Stats()
	s.Control = &n.controlStats
	s.Peers = map[string]PeerStats{}
	s.LateAfter = n.cfg.lateAfter()
	s.TimeoutFactor = n.timeoutFactor()
	s.IsShortOfCPU = n.WasShortOfCPU(time.Now())
	if n.saver != nil {
		kept := n.saver.Stats()
		s.Snapshot = &kept
	}
	for v := range s.Decisions {
		for a := range s.Decisions[v] {
			for shard := range n.stats.decisions {
				s.Decisions[v][a] += n.stats.decisions[shard].byVia[v][a].Load()
			}
		}
	}
	s.Jobs, s.JobHits = map[string]map[string]uint64{}, map[string]uint64{}
	for op := bucket.Once; op < bucket.Undo; op++ {
		s.JobHits[op.String()] = n.stats.jobHits[op].Load()
		results := map[string]uint64{}
		for r, name := range jobResultNames {
			results[name] = n.stats.jobs[op][r].Load()
		}
		s.Jobs[op.String()] = results
	}
	s.KeyPauses = map[string]uint64{}
	for r, name := range pauseResultNames {
		s.KeyPauses[name] = n.stats.keyPauses[r].Load()
	}
	n.contacts.eachLink(func(c *contact, l *peerLink) {
		s.Peers[c.name] = PeerStats{l.client.Stats(), l.client.Healthy(), l.client.RoundTrip()}
	})
	return s
}
