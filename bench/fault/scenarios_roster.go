package fault

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// Lost machines and restarts that overlap. No step runs `stint forget`.

// replacedWithin is how soon after a new node is ready it must have replaced a lost one.
const replacedWithin = 30 * time.Second

// loseAll loses and replaces each machine, and then deploys. After the first loss, a node restarts
// while the majority depends on it.
func loseAll(s *Harness) {
	s.warmUp()
	var over, inFlight []func() uint64
	for i := range s.row.Nodes {
		lost := s.node(i)
		held := s.held(lost, lost)
		s.Load.Lose(lost.Name)
		from := s.Load.Now()
		s.darken(lost)
		_, till := s.kill(lost)
		over = append(over, func() uint64 { return s.Load.AdmittedOn(held, from-s.unacknowledged(), till) })
		inFlight = append(inFlight, func() uint64 { return s.Load.InFlight(from, till) })
		s.agree()
		s.settle()
		if i == 0 {
			s.deploy(s.node(1))
		}
		s.serve(try.Get(s.cluster.Add()))
		_ = s.expectWithin("replaced "+lost.Name, s.Load.Now(), replacedWithin, s.isNormal)
		s.settle()
	}
	s.deploy(s.cluster.Running()...)
	s.later(func() {
		for i := range over {
			s.row.Bounds.Over += over[i]()
			s.row.Bounds.Under += inFlight[i]()
		}
	})
}

// darken drops all packets between a node's machine and the others, so no connection is refused.
func (s *Harness) darken(n *proc.Node) {
	host := slices.Index(s.cluster.Nodes, n)
	var others []int
	for i := range s.Net.Hosts {
		if i != host {
			others = append(others, i)
		}
	}
	try.To(s.Net.CutBoth(s.ctx, []int{host}, others))
}

// deploy restarts nodes gracefully, one after the other.
func (s *Harness) deploy(nodes ...*proc.Node) {
	for _, n := range nodes {
		s.leave(n)
		s.restart(n)
		s.serve(n)
		s.agree()
	}
}

// isNormal returns an error unless each node counts exactly the running nodes.
func (s *Harness) isNormal() error {
	running := s.cluster.Running()
	return s.expectCounts(running, len(running), len(running))
}

// expectCounts returns an error unless each of the nodes reaches so many members of the whole.
func (s *Harness) expectCounts(nodes []*proc.Node, visible, whole int) error {
	for _, n := range nodes {
		metrics, err := n.Metrics(s.ctx)
		if err != nil {
			return err
		}
		gotVisible, gotWhole := metrics[`stint_split_members{which="visible"}`], metrics[`stint_split_members{which="whole"}`]
		if int(gotVisible) != visible || int(gotWhole) != whole {
			return fmt.Errorf("%s reaches %.0f of %.0f members, want %d of %d", n.Name, gotVisible, gotWhole, visible, whole)
		}
	}
	return nil
}

// splitDeploy restarts a node on each side of a network partition. Only the larger side has callers.
func splitDeploy(s *Harness) {
	s.warmUp()
	s.idle()
	smaller, larger := s.cluster.Nodes[3:], s.cluster.Nodes[:3]
	for _, n := range smaller {
		s.Load.Avoid(n.Name)
	}
	try.To(s.Net.CutBoth(s.ctx, []int{0, 1, 2}, []int{3, 4}))
	s.Load.Resume()
	s.rest(10, 10) // until gossip has declared the other side dead
	for _, n := range []*proc.Node{smaller[0], larger[0]} {
		s.leave(n)
		s.restart(n)
		try.To(s.within(proc.StartTimeout, func() error { return n.Ready(s.ctx) }))
	}
	s.serve(larger[0])
	_ = s.expectWithin("2 of 5", s.Load.Now(), s.scaled(10*time.Second), func() error { return s.expectCounts(smaller, 2, 5) })
	_ = s.expectWithin("3 of 5", s.Load.Now(), s.scaled(10*time.Second), func() error { return s.expectCounts(larger, 3, 5) })
	try.To(s.Net.Heal(s.ctx))
	s.agree()
	s.awaitAllMembers()
	s.serve(smaller...)
	s.sleep(2 * time.Second)
}
