package fault

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A link between two members fails, while all others reach both.

func link(s *Harness, cut func(ctx context.Context, from, to []int) error) {
	s.warmUp()
	a, b := s.Run%3, (s.Run+1)%3
	s.Step(fmt.Sprintf("n%d cannot reach n%d", a, b))
	try.To(cut(s.ctx, []int{a}, []int{b}))
	// Poll the membership throughout. Briefly suspecting a member must not change the ring.
	rings := map[string]bool{}
	for end := s.Load.Now() + s.Of(span(15, 6)); s.Load.Now() < end; {
		s.sleep(250 * time.Millisecond)
		for _, n := range s.cluster.Nodes {
			rings[try.Get(n.View(s.ctx)).Ring] = true
		}
	}
	s.row.check(len(rings) == 1, "%d ring throughout", len(rings))
	try.To(s.Net.Heal(s.ctx))
	s.agree()
	s.sleep(2 * time.Second)
}

// linkShare runs jobs during the cut, because a share of their limits of 1 would deny them.
func linkShare(s *Harness) {
	s.warmUp()
	a, b := s.Run%3, (s.Run+1)%3
	s.startJobs()
	cut := s.Load.Now()
	try.To(s.Net.CutBoth(s.ctx, []int{a}, []int{b}))
	s.expectWarning(cut, "link", s.cluster.Nodes...)
	s.sleep(3 * time.Second)
	s.auditJobs(true)
	try.To(s.Net.Heal(s.ctx))
	s.agree()
}

// expectWarning waits until the health of all these nodes names a cause.
func (s *Harness) expectWarning(since time.Duration, cause string, nodes ...*proc.Node) {
	_ = s.expectWithin("warned of "+cause, since, 5*time.Second, func() error {
		for _, n := range nodes {
			page, err := proc.Get(s.ctx, n.AdminURL()+"/readyz?verbose")
			if err != nil || !strings.Contains(string(page), "\n"+cause+": ") {
				return errors.Join(err, fmt.Errorf("%s reports %q", n.Name, page))
			}
		}
		return nil
	})
}

// splitDeny sends checks only to the larger side, from the cut until all members are back.
func splitDeny(s *Harness) {
	s.warmUp()
	s.idle()
	host := s.Run % 3
	n := s.cluster.Nodes[host]
	s.Load.Avoid(n.Name)
	cut := s.Load.Now()
	try.To(s.Net.CutBoth(s.ctx, []int{host}, s.hostsExcept(host)))
	s.Load.Resume()
	s.expectWarning(cut, "missing-members", s.cluster.Nodes...)
	s.rest(15, 8)
	try.To(s.Net.Heal(s.ctx))
	s.agree()
	s.awaitAllMembers()
	s.Load.Back(n.Name)
	s.sleep(2 * time.Second)
}

// Network partitions into two and three nodes. Both sides continue, each with the full limit or
// with its share. When the partition heals, the counts of both sides are added.

func split(s *Harness, d time.Duration, share bool) {
	s.warmUp()
	// n0, which the others have joined, is on another side in every second run.
	hosts, few := s.hostsExcept(), s.row.Nodes*2/5
	smaller, larger := hosts[:few], hosts[few:]
	if s.Run%2 == 1 {
		larger, smaller = hosts[:len(hosts)-few], hosts[len(hosts)-few:]
	}
	s.Step(fmt.Sprintf("split for %v", d))
	cutting := s.Load.Now()
	try.To(s.Net.CutBoth(s.ctx, smaller, larger))
	cut := s.Load.Now()
	if share {
		s.sleep(time.Second)
		s.useFreshKeys()
	}
	s.sleep(d - (s.Load.Now() - cut))
	healed := s.Load.Now()
	try.To(s.Net.Heal(s.ctx))
	const within = 15 * time.Second
	s.agree()
	took := s.Load.Now() - healed
	s.row.check(took <= within, "one ring after %s", seconds(took))
	s.awaitHolders(healed, within)
	merged := s.Load.Now()
	s.later(func() { s.row.Bounds.Under = max(1, s.Load.InFlight(cutting, cut)) })
	if share {
		_ = s.expectWithin("whole limits again", healed, within, s.haveAllMembers)
	} else {
		s.row.Bounds.OverLimits = 1 // there are two sides
		keys := s.Keys
		s.later(func() {
			now := s.Load.OverAt(keys, forever)
			s.row.check(now == s.Load.OverAt(keys, merged), "%d over at the heal, %d when merged, %d in the end",
				s.Load.OverAt(keys, healed), s.Load.OverAt(keys, merged), now)
		})
	}
	s.sleep(3 * time.Second)
}

// In these scenarios a node starts, and none of its --join members (its seeds) responds. The node
// reports that, and decides checks immediately by failure_mode. After 15 s it starts alone, as one
// side of a network partition.

const (
	// aloneAfter is when a node must have started alone: it tries its seeds for 15 s, and then
	// needs some time to become ready.
	aloneAfter = 15*time.Second + readyWithin
	// maxUndecidedLatency bounds the median latency at a node that cannot decide. It is far below
	// the timeout of a check.
	maxUndecidedLatency = 50 * time.Millisecond
)

// seedsAway kills one of three nodes, cuts its links, and starts it again. After d it heals the
// links. Then all nodes must agree on one ring.
func seedsAway(s *Harness, d time.Duration) {
	s.warmUp()
	s.idle()
	host := (1 + s.Run) % s.row.Nodes
	n, others := s.cluster.Nodes[host], s.hostsExcept(host)
	s.kill(n)
	try.To(s.Net.CutBoth(s.ctx, []int{host}, others))
	s.Load.Resume()
	if s.mode == "share" {
		s.sleep(time.Second)
		s.useFreshKeys()
	}
	began := s.Load.Now()
	s.startAlone(n, s.Net.Hosts[others[0]].IP)
	if d > aloneAfter {
		s.awaitReadyAlone(n, began)
		if s.mode == "full" {
			s.row.Bounds.OverLimits = 1
		}
	}
	s.sleep(d - (s.Load.Now() - began))
	healed := s.Load.Now()
	try.To(s.Net.Heal(s.ctx))
	s.agree()
	s.row.check(true, "one ring %s after healing", seconds(s.Load.Now()-healed))
	s.awaitAllMembers()
	if d <= aloneAfter || s.mode == "deny" {
		s.Load.Excuse(n.Name, began, s.Load.Now()+time.Second) // until now the node could not decide
	}
	s.sleep(3 * time.Second)
}

// seedsGone kills both nodes of a cluster, and starts only one of them again.
func seedsGone(s *Harness) {
	s.sleep(time.Second)
	s.Load.Pause()
	n, other := s.node(0), s.node(1)
	s.kill(n)
	s.kill(other)
	s.useFreshKeys() // the counts are gone with both nodes, so the load uses new keys
	s.Load.Resume()
	began := s.Load.Now()
	s.startAlone(n, other.Gossip())
	s.awaitReadyAlone(n, began)
	// The node reaches one of two members: itself. That is no majority. So with `share` it grants
	// half of each limit, and with `deny` nothing.
	for _, k := range s.Keys {
		k.Count = map[string]uint32{"full": k.Count, "share": k.Count / 2, "deny": 0}[s.mode]
	}
	if s.mode == "deny" {
		s.row.Bounds.Unjudged, s.undecided = true, true
	}
	s.sleep(5 * time.Second)
}

// oneName starts a second node with the name of the first one, while the two cannot reach each
// other. When they can, one of them must end or stop being ready.
func oneName(s *Harness) {
	s.sleep(time.Second)
	s.finish()
	try.To(s.Net.CutBoth(s.ctx, []int{0}, []int{1}))
	n, began := s.cluster.Nodes[0], s.Load.Now()
	other := try.Get(s.cluster.Add("--name", n.Name))
	try.To(other.Listening(s.ctx, other.Checks()))
	s.Load.Up(other.Name, other.Checks())
	s.Load.Resume()
	s.awaitReadyAlone(other, began)
	if s.mode != "deny" {
		s.row.Bounds.OverLimits = 1 // each side may grant the whole limit
	}
	s.sleep(3 * time.Second)
	healed := s.Load.Now()
	try.To(s.Net.Heal(s.ctx))
	var loser *proc.Node
	if err := s.within(proc.StartTimeout, func() error {
		for _, x := range []*proc.Node{n, other} {
			if x.Ready(s.ctx) != nil {
				loser = x
				return nil
			}
		}
		return errors.New("both nodes of one name are ready, though they have met")
	}); err != nil {
		s.Load.Avoid(other.Name)
		try.To(err)
	}
	met := s.Load.Now()
	s.Load.Avoid(loser.Name)
	s.Load.Excuse(loser.Name, healed, forever)
	if s.mode == "deny" {
		s.Load.Excuse(other.Name, began, met) // it reached only half of the cluster, so it could not decide
	}
	s.row.check(true, "%s ended %s after they met", loser.Name, seconds(met-healed))
	keys := s.Keys
	s.later(func() {
		late := s.Load.OverAt(keys, forever) - s.Load.OverAt(keys, met+time.Second)
		s.row.check(late == 0, "%d over later", late)
	})
	s.sleep(5 * time.Second)
}

// startAlone starts a node that reaches none of its seeds, and sends it checks immediately. The
// node must name its seed's address in /readyz and in its log.
func (s *Harness) startAlone(n *proc.Node, seed string) {
	s.restart(n)
	try.To(n.Listening(s.ctx, n.Checks()))
	s.Load.Up(n.Name, n.Checks())
	from := s.Load.Now()
	s.watchIsolated(isolatedNode{Node: n, mentions: seed, cause: "seeds"}, 0, 4*time.Second)
	till := s.Load.Now()
	s.later(func() {
		wait := s.Load.Median(s.Load.target(n.Name).index, from, till)
		s.row.check(wait <= maxUndecidedLatency, "it responds after %v while it waits", wait.Round(100*time.Microsecond))
	})
}

// awaitReadyAlone waits until a node is ready although no seed has responded. started is its start
// time on the load's clock. Checks that failed until then are excused.
func (s *Harness) awaitReadyAlone(n *proc.Node, started time.Duration) {
	if err := s.expectWithin("ready alone", started, aloneAfter, func() error { return n.Ready(s.ctx) }); err != nil {
		s.undecided = len(s.cluster.Running()) == 1
		try.To(err)
	}
	s.Load.Excuse(n.Name, started, s.Load.Now()+time.Second)
}
