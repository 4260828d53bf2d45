package node

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// spendThree spends three of five hits of many keys, at the nodes in turn, and returns the limit.
func spendThree(t *testing.T, keys int, nodes ...*testNode) transport.Limit {
	t.Helper()
	l := limit(t, "5/1h")
	for k := range keys {
		if d := decideOn(nodes[k%len(nodes)], 3, fmt.Sprint("key", k), l); !d.Allowed || d.Remaining != 2 {
			t.Fatalf("key %d: 3 hits: %+v; want allowed with 2 remaining", k, d)
		}
	}
	return l
}

// checkRemembered peeks at all keys at every node. Each must have two hits left, and a response from
// a holder.
func checkRemembered(t *testing.T, keys int, l transport.Limit, nodes ...*testNode) {
	t.Helper()
	for k := range keys {
		for _, n := range nodes {
			d := decideOn(n, 0, fmt.Sprint("key", k), l)
			if d.Remaining != 2 || (d.Via != transport.ViaHolder && d.Via != transport.ViaClaimed) {
				t.Fatalf("key %d at %s: %+v, want 2 remaining", k, n.Name(), d)
			}
		}
	}
}

// waitReplicated waits until every partition has a full and recent replica.
func waitReplicated(t *testing.T, nodes ...*testNode) {
	t.Helper()
	eventually(t, "all copies whole", func() bool {
		for _, n := range nodes {
			done := make(chan bool)
			n.queue.runInLoop(func(lp *loop) {
				lp.replicate()
				behind, _ := lp.machine.ReplicationLag(lp.changes)
				done <- behind+lp.machine.Counts().UnderReplicated == 0
			})
			if !<-done {
				return false
			}
		}
		return true
	})
}

// countClaims returns a function that says how many partitions these nodes have claimed since, with
// a replica and without one. Earlier claims do not count: on a busy machine, nodes that start may
// claim partitions from each other.
func countClaims(nodes ...*testNode) func() (copied, reset uint64) {
	all := func() (copied, reset uint64) {
		for _, n := range nodes {
			s := n.Stats()
			copied += s.HeldBecause["copied"]
			reset += s.HeldBecause["reset"]
		}
		return copied, reset
	}
	copiedBefore, resetBefore := all()
	return func() (copied, reset uint64) {
		copied, reset = all()
		return copied - copiedBefore, reset - resetBefore
	}
}

// waitSettled waits until the home of every partition holds it, and all nodes know that.
func waitSettled(t *testing.T, nodes ...*testNode) {
	t.Helper()
	waitServing(t, nodes...)
	eventually(t, "every partition at home", func() bool {
		for p := range ring.Partitions {
			home := nodes[0].Ring().Home(p)
			for _, n := range nodes {
				rt := n.routes[p].Load()
				if rt.holderName != home || rt.here() != (n.Name() == home) {
					return false
				}
			}
		}
		return true
	})
}

const keyCount = 200

func TestJoinKeepsCounts(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.startNode(t, "a")
		waitServing(t, a)
		if s := a.Stats(); s.Held != ring.Partitions || s.HeldBecause["began"] != ring.Partitions {
			t.Fatalf("alone: holds %d, %v; want all partitions, as new ones", s.Held, s.HeldBecause)
		}
		l := spendThree(t, keyCount, a)
		b := nw.startNode(t, "b", a.seed())
		c := nw.startNode(t, "c", b.seed())
		checkRemembered(t, keyCount, l, a) // while partitions move
		waitSettled(t, a, b, c)
		checkRemembered(t, keyCount, l, a, b, c)
		s := b.Stats()
		if s.HeldBecause["handed"] == 0 || s.HeldBecause["reset"]+s.HeldBecause["copied"] != 0 {
			t.Errorf("b was not handed its partitions: %v", s.HeldBecause)
		}
		if held := a.Stats().Held + b.Stats().Held + c.Stats().Held; held != ring.Partitions {
			t.Errorf("three hold %d partitions together, want %d", held, ring.Partitions)
		}
	})
}

func TestLeaveKeepsCounts(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		l := spendThree(t, keyCount, a, b, c)
		claims := countClaims(a, c)
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := b.Leave(ctx); err != nil {
			t.Error(err)
		}
		if held := b.Stats().Held; held != 0 {
			t.Errorf("b left, and holds %d; want 0", held)
		}
		checkRemembered(t, keyCount, l, a, c)
		checkRemembered(t, keyCount, l, b) // b still forwards checks
		b.kill()
		waitSettled(t, a, c)
		checkRemembered(t, keyCount, l, a, c)
		if copied, reset := claims(); copied+reset != 0 {
			t.Errorf("%d partitions were claimed that should have been handed over", copied+reset)
		}
	})
}

// The last two members leave at the same time. They have no one to hand off to, and do not wait
// for each other.
func TestAllLeaveAtOnce(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.startNode(t, "a")
		b := nw.startNode(t, "b", a.seed())
		waitServing(t, a, b)
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		done := make(chan error, 2)
		for _, n := range []*testNode{a, b} {
			go func() { done <- n.Leave(ctx) }()
		}
		<-done
		<-done
		if ctx.Err() != nil {
			t.Error("they waited for each other")
		}
	})
}

func TestCrashKeepsWhatWasReplicated(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		waitSettled(t, a, b, c)
		l := spendThree(t, keyCount, a, b, c)
		waitReplicated(t, a, b, c)
		claims := countClaims(a, c)
		b.kill()
		checkRemembered(t, keyCount, l, a, c) // at once: gossip has not noticed yet
		if copied, reset := claims(); copied == 0 || reset != 0 {
			t.Errorf("%d claims with a copy and %d without one, want some and none", copied, reset)
		}
		claimed := false
		for k := range keyCount {
			claimed = claimed || decideOn(a, 0, fmt.Sprint("key", k), l).Via == transport.ViaClaimed
		}
		if !claimed {
			t.Error("no decision was via claimed; want at least one")
		}
	})
}

// A member restarts before gossip misses it. That is a crash and a join: it starts empty, gets new
// connections, and gets its partitions back.
func TestQuickRestartKeepsCounts(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		waitSettled(t, a, b, c)
		l := spendThree(t, keyCount, a, b, c)
		waitReplicated(t, a, b, c)
		claims := countClaims(a, c)
		b = b.restart(t, a.seed())
		checkRemembered(t, keyCount, l, a, c)
		waitSettled(t, a, b, c)
		checkRemembered(t, keyCount, l, a, b, c)
		if _, reset := claims(); reset+b.Stats().HeldBecause["reset"] != 0 {
			t.Errorf("a and c claimed %d partitions without a replica; b: %v; want none", reset, b.Stats().HeldBecause)
		}
	})
}

// A node whose loop stalled decides nothing before it has asked the others. Nobody has claimed
// its partitions, so it keeps them.
func TestPausedNodeAsksFirst(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		waitSettled(t, a, b, c)
		l := spendThree(t, keyCount, a, b, c)
		waitReplicated(t, a, b, c)
		own := ""
		for k := range keyCount {
			if d := decideOn(b, 0, fmt.Sprint("key", k), l); d.Holder == "b" {
				own = fmt.Sprint("key", k)
			}
		}
		claims := countClaims(b)
		stopped, resume := make(chan bool), make(chan bool)
		b.queue.runInLoop(func(*loop) { close(stopped); <-resume })
		goOn := sync.OnceFunc(func() { close(resume) })
		defer goOn()
		<-stopped
		eventually(t, "its last tick is old", func() bool { return !b.watchdog.IsFresh(b.watchdog.Instant()) })
		r := transport.Request{Checks: []transport.Check{{Key: []byte(own), Limits: []transport.Limit{l}, Hits: 1}}, Deadline: time.Now().Add(20 * time.Millisecond)}
		b.Check(&r)
		if d := r.Decisions[0]; d.Via != transport.ViaUnavailable {
			t.Errorf("a stalled node decided %+v; want via unavailable", d)
		}
		goOn()
		checkRemembered(t, keyCount, l, a, b, c)
		if _, reset := claims(); reset != 0 || b.Stats().Pauses == 0 {
			t.Errorf("stalled %d times, and claimed %d partitions without a replica; want a stall and no such claim", b.Stats().Pauses, reset)
		}
	})
}

// While a partition is frozen, its checks wait at every node. They are decided when it is open again.
func TestFrozenChecksWait(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.startNode(t, "a")
		b := nw.startNode(t, "b", a.seed())
		waitSettled(t, a, b)
		l := limit(t, "5/1h")
		p := a.hasher.Load().Key([]byte("k")).Partition(ring.Partitions)
		holder := map[string]*testNode{"a": a, "b": b}[decideOn(a, 1, "k", l).Holder]
		part := holder.table.Partition(p)
		epoch, _ := part.State()
		part.SetState(2, epoch)
		done := make(chan transport.Decision, 2)
		for _, n := range []*testNode{a, b} {
			go func() { done <- decideOn(n, 1, "k", l) }()
		}
		eventually(t, "both wait", func() bool { return a.Stats().Retried > 0 && b.Stats().Retried > 0 })
		select {
		case d := <-done:
			t.Fatalf("decided while frozen: %+v", d)
		default:
		}
		part.SetState(1, epoch)
		x, y := <-done, <-done
		if !x.Allowed || !y.Allowed || min(x.Remaining, y.Remaining) != 2 {
			t.Errorf("decisions = %+v, %+v; want both allowed, the second with 2 remaining", x, y)
		}
	})
}
