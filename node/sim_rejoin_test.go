package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// With on_split deny and failure_mode allow, callers on the larger side ask for exhausted keys, from
// before a network partition until long after it. No check may pass.
func TestSplitDenyHoldsUntilAfterTheHealing(t *testing.T) {
	for _, c := range []struct {
		nodes int
		cut   time.Duration
		mixed bool // the smaller side decides other rules
	}{
		{3, 700 * time.Millisecond, false}, {3, 3 * time.Second, false}, {3, 12 * time.Second, true}, {5, 12 * time.Second, false},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			inSimOf(t, c.nodes, func(s *sim) {
				const keys = 200
				nodes, l := s.live(), limit(s.t, "2/1h")
				minority, majority := nodes[:c.nodes/2], nodes[c.nodes/2:]
				ask := func(x *simNode, key int, hits int64) transport.Decision {
					r := transport.Request{Checks: []transport.Check{check(fmt.Sprint("user", key), hits, l)}}
					r.Checks[0].OnSplit, r.Checks[0].Unavailable = transport.SplitDeny, transport.Allow
					x.Check(&r)
					return r.Decisions[0]
				}
				for key := range keys {
					ask(minority[0], key, 2)
				}
				time.Sleep(time.Second)
				var passed [transport.Vias]atomic.Int64
				var callers sync.WaitGroup
				callFor := func(d time.Duration) {
					for i, end := 0, s.now()+d; s.now() < end; i++ {
						callers.Go(func() {
							if d := ask(majority[i%len(majority)], i%keys, 1); d.Allowed {
								s.logf("user%d passed via %v at %s", i%keys, d.Via, d.Holder)
								passed[d.Via].Add(1)
							}
						})
						callers.Go(func() { ask(minority[0], i%keys, 0) })
						if c.mixed {
							callers.Go(func() { s.request(minority[0], check(fmt.Sprint("other", i), 1, l)) })
						}
						time.Sleep(10 * time.Millisecond)
					}
				}
				s.separate(minority, majority)
				callFor(c.cut)
				s.heal()
				callFor(10 * time.Second)
				callers.Wait()
				for via := range passed {
					if n := passed[via].Load(); n > 0 {
						s.t.Errorf("%d checks passed via %v, want none", n, transport.Via(via))
					}
				}
				s.settle(maxSettleTime)
			})
		})
	}
}

// Two nodes miss each other briefly, and then lose the majority for good. They are on the same side,
// so each must get its home partitions.
func TestAMinorityHandsOffAfterAShortSilence(t *testing.T) {
	inSimOf(t, 4, func(s *sim) {
		s.awaitRosters()
		s.crash(s.get("c"), true)
		s.settle(maxSettleTime)
		s.cutOneWay("b", "d")
		s.cutOneWay("d", "b")
		time.Sleep(1500 * time.Millisecond)
		s.heal()
		time.Sleep(time.Second)
		s.crash(s.get("a"), true)
		s.settle(maxSettleTime)
	})
}
