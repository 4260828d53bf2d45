package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// keyHeldBy returns a key that begins with the prefix, and that this node holds.
func (s *sim) keyHeldBy(x *simNode, prefix string) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(prefix, i); x.decidesFor(s.hasher.Key([]byte(key)).Partition(ring.Partitions)) {
			return key
		}
	}
}

// cutUntilRelayed cuts the link between two nodes, and returns when the first one asks the second
// through a third.
func (s *sim) cutUntilRelayed(x, holder *simNode) {
	s.t.Helper()
	s.cutOneWay(x.name, holder.name)
	s.cutOneWay(holder.name, x.name)
	key := s.keyHeldBy(holder, "probe")
	for range 20 {
		s.request(x, check(key, 0, limit(s.t, "1/1h")))
		if x.routes[s.hasher.Key([]byte(key)).Partition(ring.Partitions)].Load().kind == hold.RouteRelay {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	s.t.Fatalf("%s found no relay to %s", x.name, holder.name)
}

// Each kind of check gets the same answers at its holder, forwarded, and relayed.
func TestAllRoutesDecideTheSame(t *testing.T) {
	shadow, counting := limit(t, "2/1d"), limit(t, "2/1h")
	shadow.Shadow, counting.CountDenied = true, true
	hits := func(all ...int64) (list []transport.Check) {
		for _, n := range all {
			list = append(list, transport.Check{Hits: n})
		}
		return list
	}
	values := func(all ...string) (list []transport.Check) {
		for _, v := range all {
			list = append(list, transport.Check{Hits: 1, Value: bucket.NewJobID([]byte(v))})
		}
		return list
	}
	scenarios := []struct {
		what   string
		limits []transport.Limit
		checks []transport.Check
	}{
		{"algorithms", []transport.Limit{limit(t, "10/1h"), limit(t, "5/1h token_bucket burst=7"), limit(t, "9/1d fixed_window")}, hits(0, 4, 4, -2, 8, 5, 1)},
		{"lockout", []transport.Limit{limit(t, "2/1m lockout=1h/3d")}, hits(1, 1, 0, 1, -2, 1, 0)},
		{"values", []transport.Limit{limit(t, "2/1h distinct")}, values("x", "y", "x", "z", "y")},
		{"time zone", []transport.Limit{limit(t, "2/1d fixed_window time_zone=Asia/Kolkata")}, hits(1, 1, 1, -1, 0)},
		{"shadow", []transport.Limit{limit(t, "4/1h"), shadow}, hits(1, 1, 1, 1, 1)},
		{"count_denied", []transport.Limit{counting}, hits(2, 1, 1, 1, 0)},
		{"jobs", []transport.Limit{limit(t, "100/1h"), limit(t, "1 concurrent max=10m")}, []transport.Check{
			job("", bucket.Reserve, "a", 30), job("", bucket.Reserve, "a", 30), job("", bucket.Reserve, "b", 1), job("", bucket.Renew, "a", 0),
			job("", bucket.Settle, "a", bucket.AsReserved), job("", bucket.Settle, "a", 7), job("", bucket.Renew, "a", 0),
			job("", bucket.Reserve, "c", 5), job("", bucket.Undo, "c", 5),
		}},
		{"ids", []transport.Limit{limit(t, "10/1h")}, []transport.Check{
			job("", bucket.Once, "a", 6), job("", bucket.Once, "a", 6), job("", bucket.Charge, "b", 9), job("", bucket.Once, "c", -8), job("", bucket.Once, "c", -8),
		}},
	}
	// The routes take different times, and a cached denial reports its source.
	comparable := func(d transport.Decision) string {
		if d.Via == transport.ViaDeniedCache {
			d.Via = transport.ViaHolder
		}
		d.Epoch, d.Receipt, d.Each = 0, min(d.Receipt, 1), slices.Clone(d.Each)
		round := func(s *bucket.State) { s.Reset, s.Retry = s.Reset.Round(time.Minute), s.Retry.Round(time.Minute) }
		round(&d.State)
		for i := range d.Each {
			round(&d.Each[i])
		}
		return fmt.Sprintf("%+v", d)
	}
	inSim(t, func(s *sim) {
		nodes := s.live()
		holder := nodes[0]
		near := nodes[1]
		far := nodes[2]
		s.cutUntilRelayed(far, holder)
		for _, scenario := range scenarios {
			for _, each := range []bool{false, true} {
				for i, c := range scenario.checks {
					c.Limits, c.Each = scenario.limits, each
					var want string
					for _, x := range []*simNode{holder, near, far} {
						c.Key = []byte(s.keyHeldBy(holder, fmt.Sprint(scenario.what, each, x.name)))
						got := comparable(s.request(x, c)[0])
						if x == holder {
							want = got
						} else if got != want {
							s.t.Errorf("%s, check %d:\nat %s %s\nat %s %s", scenario.what, i, x.name, got, holder.name, want)
						}
					}
				}
			}
		}
		if far.Stats().Relayed == 0 || near.Stats().Relayed != 0 {
			s.t.Errorf("%s had %d checks relayed, and %s %d", far.name, far.Stats().Relayed, near.name, near.Stats().Relayed)
		}
	})
}

// After a stall, a holder may need a round for hundreds of partitions. Those with a waiting check go first.
func TestAHolderReportsAWaitingCheckToItsLoop(t *testing.T) {
	inSimOfThree(t, func(s *sim, a, b, _ *simNode) {
		key := s.keyHeldBy(a, "user")
		p := s.hasher.Key([]byte(key)).Partition(ring.Partitions)
		for _, entry := range []*simNode{a, b} {
			a.callInLoop(forever, func(lp *loop) {
				waiting := *lp.routes[p].Load()
				waiting.kind = hold.RouteWait
				lp.routes[p].Store(&waiting)
				lp.cfg.afterStep = func(e hold.Event, _ []hold.Effect) {
					if failed, ok := e.(hold.CheckFailed); ok && failed.Partition == p {
						lp.updateRoute(p)
					}
				}
			})
			if d := s.request(entry, check(key, 1, limit(s.t, "9/1h")))[0]; !d.Allowed {
				s.errorf("check at %s: %+v, want it allowed", entry.name, d)
			}
		}
	})
}
