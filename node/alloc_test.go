//go:build !race

package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// Once its entry exists, a check allocates nothing, whether this node decides it or forwards it.
// (With the race detector, sync.Pool drops values at random.)
func TestChecksAllocateNothing(t *testing.T) {
	nw := clusterOnLoopback()
	a := nw.startNode(t, "a")
	b := nw.startNode(t, "b", a.seed())
	waitSettled(t, a, b)
	waitReplicated(t, a, b)
	l := limit(t, "1000000/1h")
	r := transport.Request{}
	for _, holder := range []string{"a", "b"} {
		for i := range 100 {
			key := fmt.Sprint("key", i)
			if d := decideOn(a, 1, key, l); d.Holder == holder {
				r.Checks = append(r.Checks[:0], transport.Check{Key: []byte(key), Limits: []transport.Limit{l}, Hits: 1})
				break
			}
		}
		n := testing.AllocsPerRun(2000, func() {
			r.Deadline = time.Now().Add(testTimeout)
			a.Check(&r)
		})
		// Gossip and timers of the two nodes allocate meanwhile.
		if n > 1 {
			t.Errorf("a check held by %s, asked at a: %v allocations; want at most 1", holder, n)
		}
		if d := r.Decisions[0]; !d.Allowed || d.Holder != holder {
			t.Fatalf("decision = %+v; want allowed by the holder", d)
		}
	}
}

// A response from a lease or a cached denial allocates nothing.
func TestLeasesAllocateNothing(t *testing.T) {
	nw := clusterOnLoopback()
	a := nw.startNode(t, "a")
	b := nw.startNode(t, "b", a.seed())
	waitSettled(t, a, b)
	waitReplicated(t, a, b)
	key := []byte("key0")
	for i := 1; decideOn(a, 0, string(key), limit(t, "5/1h")).Holder == "a"; i++ {
		key = fmt.Append(nil, "key", i)
	}
	for _, c := range []struct {
		limit string
		via   transport.Via
	}{{"4000000000/1h", transport.ViaLease}, {"1/1h", transport.ViaDeniedCache}} {
		r := transport.Request{Checks: []transport.Check{{Key: key, Limits: []transport.Limit{limit(t, c.limit)}, Hits: 1}}}
		before := a.Stats().Decisions[c.via]
		n := testing.AllocsPerRun(50_000, func() {
			r.Deadline = time.Now().Add(testTimeout)
			a.Check(&r)
		})
		after := a.Stats().Decisions[c.via]
		if n > 0 {
			t.Errorf("%s: %v allocations; want 0", c.limit, n)
		}
		if told := after[0] + after[1] - before[0] - before[1]; told < 25_000 {
			t.Errorf("%s: only %d checks of 50,000 were answered by %v; want at least half", c.limit, told, c.via)
		}
	}
}
