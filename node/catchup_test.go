package node

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/transport"
)

// denyKeys is the number of keys in these tests. Each node holds some of them.
const denyKeys = 200

// askUnderDeny checks a hit under a limit of 1, with on_split deny and a timeout of 1 s. A check that
// no node decides is denied.
func (s *sim) askUnderDeny(x *simNode, key int) transport.Decision {
	r := transport.Request{
		Checks:   []transport.Check{check(fmt.Sprint("user", key), 1, limit(s.t, "1/1h"))},
		Deadline: time.Now().Add(time.Second),
	}
	r.Checks[0].OnSplit, r.Checks[0].Unavailable = transport.SplitDeny, transport.Deny
	x.Check(&r)
	return r.Decisions[0]
}

// callFor starts a call every 5 ms for the time d, and waits for all of them.
func (s *sim) callFor(d time.Duration, call func(i int)) {
	var callers sync.WaitGroup
	for i, end := 0, s.now()+d; s.now() < end; i++ {
		callers.Go(func() { call(i) })
		time.Sleep(5 * time.Millisecond)
	}
	callers.Wait()
}

// A stall makes a node miss the others, or interrupts its return from a network partition. With
// on_split deny, that delays checks by little more than the stall.
func TestSplitDenyDecidesAfterAStall(t *testing.T) {
	const short, long = 250 * time.Millisecond, 600 * time.Millisecond
	for name, c := range map[string]struct {
		cut     time.Duration // how long the first node is cut off before
		stalled int           // the number of nodes that stall, from the first
		stall   time.Duration
	}{
		"one node":                         {0, 1, long},
		"all nodes":                        {0, 3, long},
		"the rejoining node":               {3 * time.Second, 1, long},
		"all nodes while one is rejoining": {3 * time.Second, 3, short},
	} {
		t.Run(name, func(t *testing.T) {
			inSimOf(t, 3, func(s *sim) {
				nodes := s.live()
				s.callFor(time.Second, func(i int) { s.askUnderDeny(nodes[i%3], i%denyKeys) })
				if c.cut > 0 {
					s.isolate(nodes[0])
					s.callFor(c.cut, func(i int) { s.askUnderDeny(nodes[1+i%2], i%denyKeys) })
					s.heal()
					s.callFor(1500*time.Millisecond, func(i int) { s.askUnderDeny(nodes[1+i%2], i%denyKeys) })
				}
				for _, x := range nodes[:c.stalled] {
					s.pause(x, c.stall)
				}
				var undecided, allowed atomic.Int64
				s.callFor(3*time.Second, func(i int) {
					switch d := s.askUnderDeny(nodes[i%3], i%denyKeys); {
					case d.Via == transport.ViaUnavailable:
						undecided.Add(1)
					case d.Allowed:
						allowed.Add(1)
					}
				})
				if undecided.Load() > 0 || allowed.Load() > 0 {
					s.t.Errorf("%d checks got no decision and %d were allowed, want all denied", undecided.Load(), allowed.Load())
				}
				s.settle(maxSettleTime)
			})
		})
	}
}

// The larger side exhausts keys during a network partition. The node that rejoins must not decide
// them before it has those hits, whichever members it reaches first.
func TestRejoiningNodeAwaitsTheOtherSidesHits(t *testing.T) {
	for name, c := range map[string]struct {
		claims    bool // the node decides other rules meanwhile, and so claims partitions
		unreached int  // the number of members that it reaches only later
	}{
		"old holds":                        {false, 0},
		"old holds, two links heal later":  {false, 2},
		"new claims":                       {true, 0},
		"new claims, two links heal later": {true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			inSimOf(t, 5, func(s *sim) {
				// The last node has the highest start ID, so its claims win a tie.
				nodes := s.live()
				majority, x := nodes[:4], nodes[4]
				s.askUnderDeny(x, denyKeys)
				s.isolate(x)
				s.callFor(3*time.Second, func(i int) {
					if c.claims {
						s.request(x, check(fmt.Sprint("user", i%denyKeys), 0, limit(s.t, "1/1h")))
					}
					s.askUnderDeny(majority[i%4], i%denyKeys)
				})
				s.heal()
				for _, other := range majority[:c.unreached] {
					s.separate([]*simNode{x}, []*simNode{other})
				}
				var allowed atomic.Int64
				ask := func(i int) {
					if s.askUnderDeny(x, i%denyKeys).Allowed {
						allowed.Add(1)
					}
				}
				s.callFor(1500*time.Millisecond, ask)
				s.heal()
				s.callFor(4*time.Second, ask)
				if allowed.Load() > 0 {
					s.t.Errorf("%d checks of exhausted keys were allowed, want none", allowed.Load())
				}
				s.settle(maxSettleTime)
			})
		})
	}
}

// The announcement of a hold can be lost. A member that has missed it may still decide.
func TestCatchUpIsPendingForAnUnknownHold(t *testing.T) {
	inSimOf(t, 2, func(s *sim) {
		done := make(chan struct{})
		s.live()[0].queue.runInLoop(func(lp *loop) {
			defer close(done)
			known, _ := lp.machine.Hold(7)
			for _, c := range []struct {
				epoch, startID uint64
				want           []hold.PartitionID
			}{
				{known.Epoch, known.StartID, nil},
				{known.Epoch + 1, known.StartID, []hold.PartitionID{7}},
				{known.Epoch, known.StartID + 1, []hold.PartitionID{7}},
			} {
				reply := lp.replyToCatchUp(c.startID, &control.CatchUp{Holds: []hold.ConfirmedHold{{PartitionID: 7, Epoch: c.epoch}}})
				if !slices.Equal(reply.Pending, c.want) {
					s.t.Errorf("epoch %d of run %d, with %v known: %v is pending, want %v", c.epoch, c.startID, known, reply.Pending, c.want)
				}
			}
		})
		<-done
	})
}

// After a long network partition, a node responds seconds before gossip lists it again. If another
// node stalls meanwhile, the third counts as a minority although it always hears a majority.
func TestSplitDenyDecidesBeforeGossipListsTheReturnedNode(t *testing.T) {
	inSimOf(t, 3, func(s *sim) {
		nodes := s.live()
		ask := func(i int) transport.Decision { return s.askUnderDeny(nodes[2], i%denyKeys) }
		s.isolate(nodes[0])
		s.callFor(10*time.Second, func(i int) { ask(i) })
		s.peers.Heal() // gossip stays cut
		time.Sleep(1500 * time.Millisecond)
		s.pause(nodes[1], time.Second)
		var undecided atomic.Int64
		s.callFor(3*time.Second, func(i int) {
			if ask(i).Via == transport.ViaUnavailable {
				undecided.Add(1)
			}
		})
		if undecided.Load() > 0 {
			s.t.Errorf("%d checks got no decision, want none", undecided.Load())
		}
		s.heal()
		s.settle(maxSettleTime)
	})
}
