package node

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/transport"
)

// wantWarning checks that a node has exactly one warning, with these words in it.
func (s *sim) wantWarning(x *simNode, cause string, words ...string) {
	s.t.Helper()
	list := slices.Clone(x.Warnings())
	if cause == health.MissingMembers.Name { // the missing members may have both copies of some counters
		list = slices.DeleteFunc(list, func(w health.Finding) bool { return w.Cause == health.LostCounters })
	}
	lacks := func(word string) bool { return !strings.Contains(list[0].Text, word) }
	if len(list) != 1 || list[0].Cause.Name != cause || slices.ContainsFunc(words, lacks) {
		s.t.Errorf("%s warns of %v, want only %s with %q", x.name, list, cause, words)
	}
}

func TestAFailedLinkIsNoPartition(t *testing.T) {
	for _, bothWays := range []bool{true, false} {
		t.Run(fmt.Sprint("both ways ", bothWays), func(t *testing.T) {
			inSimOfThree(t, func(s *sim, a, b, c *simNode) {
				s.cutOneWay(a.name, b.name)
				if bothWays {
					s.cutOneWay(b.name, a.name)
				}
				var denied atomic.Int64
				l := limit(s.t, "1/1h")
				for i := range 90 {
					first := check(fmt.Sprint("user", i), 1, l)
					first.OnSplit = transport.SplitShare
					if !s.request(s.live()[i%3], first)[0].Allowed {
						denied.Add(1)
					}
					time.Sleep(50 * time.Millisecond)
				}
				if denied.Load() > 0 {
					s.t.Errorf("%d of 90 first checks were denied, want none", denied.Load())
				}
				time.Sleep(8 * time.Second) // heartbeats slow down
				s.wantWarning(a, "link", "a cannot reach b", "c relays", "take longer. Check the routes")
				s.wantWarning(b, "link", "b cannot reach a", "c relays")
				s.wantWarning(c, "link", "a cannot reach b", "b cannot reach a", "another member relays")
				s.heal()
				time.Sleep(3 * time.Second)
				if list := slices.Concat(a.Warnings(), b.Warnings(), c.Warnings()); len(list) > 0 {
					s.t.Errorf("warnings after the repair: %v, want none", list)
				}
			})
		})
	}
}

// The first check ends the slow heartbeats of an idle cluster, and with them the tolerance for a long
// silence. The nodes must have asked for each other by then.
func TestAFailedLinkOfAnIdleClusterIsNoPartition(t *testing.T) {
	inSimOfThree(t, func(s *sim, a, b, _ *simNode) {
		for after := time.Duration(0); after < 500*time.Millisecond; after += 50 * time.Millisecond {
			time.Sleep(2*idleAfter + after)
			s.separate([]*simNode{a}, []*simNode{b})
			s.request(a, check(s.keyHeldBy(a, "user"), 1, limit(s.t, "99/1h")))
			time.Sleep(time.Second)
			if x, y := a.split.Load(), b.split.Load(); x != nil || y != nil {
				s.t.Errorf("%v into the idle time, the ends of the link have the splits %v and %v; want none", after, x, y)
			}
			s.heal()
		}
	})
}

func TestWarningsNameMissingMembers(t *testing.T) {
	inSimOfThree(t, func(s *sim, a, b, c *simNode) {
		s.isolate(a)
		time.Sleep(12 * time.Second)
		s.wantWarning(a, "missing-members", "b, c", "1 of 3", "network partition", "minority")
		s.wantWarning(b, "missing-members", "from a ", "2 of 3", "network partition")
		s.heal()
		s.settle(maxSettleTime)
		s.crash(c, false)
		time.Sleep(12 * time.Second)
		s.wantWarning(a, "missing-members", "from c (dead", "2 of 3", "c will be removed in")
	})
}

// Two of five nodes replicate each other's counters, and gossip has declared the others dead.
func TestAMinorityIsNeverSettled(t *testing.T) {
	inSimOf(t, 5, func(s *sim) {
		nodes := s.live()
		minority, majority := nodes[:2], nodes[2:]
		s.separate(minority, majority)
		time.Sleep(20 * time.Second)
		unsettled := func(side []*simNode) []string {
			reports := map[string]*ReplicationReport{}
			for _, x := range side {
				reports[x.name] = x.ReplicationReport()
			}
			return side[0].Unsettled(reports)
		}
		if why := unsettled(minority); len(why) != 1 || !strings.Contains(why[0], "2 of 5") {
			s.t.Errorf("the minority is unsettled because %q, want only that it reaches 2 of 5", why)
		}
		if why := unsettled(majority); len(why) > 0 {
			s.t.Errorf("the majority is unsettled because %q, want it settled", why)
		}
	})
}
