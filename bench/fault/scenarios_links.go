package fault

import (
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bench/try"
)

// In these scenarios only some directions between three nodes work.

// splitLink cuts one node off, and then heals all links but one. That link stays down until the keys
// are exhausted, so the counters must have merged through the third node. rule is the nft rule for
// the packets that the node sends over it.
func splitLink(s *Harness, rule string) {
	s.warmUp()
	alone, third, far := s.Run%3, (s.Run+1)%3, (s.Run+2)%3
	s.Step(fmt.Sprintf("n%d is cut off", alone))
	began := s.Load.Now()
	try.To(s.Net.CutBoth(s.ctx, []int{alone}, []int{third, far}))
	s.sleep(time.Second)
	s.useFreshKeys()
	s.rest(15, 8)

	s.Step(fmt.Sprintf("n%d cannot reach n%d", alone, far))
	healed := s.Load.Now()
	try.To(s.Net.SetFirewall(s.ctx, far, Firewall{In: []string{"ip saddr " + s.Net.Hosts[alone].IP + " " + rule}}))
	try.To(s.Net.SetFirewall(s.ctx, third, Firewall{}))
	try.To(s.Net.SetFirewall(s.ctx, alone, Firewall{}))
	// The members never agree on who is alive, because each end of the link suspects the other.
	s.awaitHolders(healed, s.scaled(15*time.Second))
	s.awaitAllMembers()
	merged := s.Load.Now()
	s.row.check(true, "no member missing after %s", seconds(merged-healed))
	s.expectWarning(merged, "link", s.cluster.Nodes[alone], s.cluster.Nodes[third])
	passed := try.Get(s.cluster.Nodes[third].Metrics(s.ctx))[`stint_control_relayed_total{action="passed"}`]
	s.row.check(passed > 0, "%.0f messages relayed", passed)

	switch keys := s.Keys; s.mode {
	case "full":
		s.row.Bounds.OverLimits = 1 // there were two sides
		s.later(func() {
			late := s.Load.OverAt(keys, forever) - s.Load.OverAt(keys, merged)
			s.row.check(late == 0, "%d over after the merge", late)
		})
	case "deny":
		s.Load.Excuse(s.cluster.Nodes[alone].Name, began, merged)
	}
	s.later(func() { s.row.Bounds.Under = max(1, s.Load.InFlight(healed, healed+time.Second)) })
	s.sleep(2 * time.Second)
}

// linkMixed cuts each link of a cluster in which one node runs the released build. It is an end of the
// failed link twice, and the relay once.
func linkMixed(s *Harness) {
	s.warmUp()
	old := s.node(0)
	s.replace(old, s.Old)
	for a := range 3 {
		b := (a + 1) % 3
		s.Step(fmt.Sprintf("n%d cannot reach n%d", a, b))
		try.To(s.Net.CutBoth(s.ctx, []int{a}, []int{b}))
		s.sleep(3 * time.Second)
		try.To(s.Net.Heal(s.ctx))
		s.agree()
		s.settle()
	}
	unreadable, reported := try.Get(old.Metrics(s.ctx))[`stint_mail_lost_total{cause="bad"}`]
	if !reported {
		try.To(errors.New("the released build does not count unreadable packets"))
	}
	s.row.check(unreadable == 0, "%.0f unreadable packets", unreadable)
}

// noPackets drops all packets to a node, after all keys are exhausted. Unlike with a blocked port
// (closedLater), the node's own connections fail too. So it is a side of a network partition.
func noPackets(s *Harness) {
	s.warmUp()
	s.finish()
	s.idle()
	host := s.Run % 3
	n := s.cluster.Nodes[host]
	s.Step("no packet reaches " + n.Name)
	began := s.Load.Now()
	try.To(s.Net.SetFirewall(s.ctx, host, Firewall{In: []string{"drop"}}))
	s.expectWarning(began, "missing-members", s.cluster.Nodes...)
	s.Load.Resume()
	s.rest(15, 8)
	s.Load.Pause()
	try.To(s.Net.Heal(s.ctx))
	s.agree()
	s.awaitAllMembers()
	if s.mode == "deny" {
		s.Load.Excuse(n.Name, began, s.Load.Now())
	} else {
		s.row.Bounds.OverLimits = 1 // it counts a key from zero if it had no replica of it
	}
}
