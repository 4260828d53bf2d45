package node

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// Checks on one key in one request take effect in order, also while the partition's route changes
// all the time.
func TestOrderWhileRoutesChange(t *testing.T) {
	nw := onLoopback()
	a := nw.startNode(t, "a")
	waitServing(t, a)
	l := limit(t, "1000000/1h")
	key := []byte("k")
	p := a.hasher.Load().Key(key).Partition(ring.Partitions)
	here := a.routes[p].Load()
	wait := &route{kind: hold.RouteWait}
	stop, stopped := make(chan bool), make(chan bool)
	go func() {
		defer close(stopped)
		for i := 0; ; i++ {
			next := here
			if i%2 == 0 {
				next = wait
			}
			a.routes[p].Store(next)
			select {
			case <-stop:
				a.routes[p].Store(here)
				return
			default:
			}
		}
	}()
	defer func() { close(stop); <-stopped }()
	last := uint32(1000001)
	for range 40 {
		r := transport.Request{Deadline: time.Now().Add(testTimeout)}
		for range 1000 {
			r.Checks = append(r.Checks, transport.Check{Key: key, Limits: []transport.Limit{l}, Hits: 1})
		}
		a.Check(&r)
		for i, d := range r.Decisions {
			if d.Via != transport.ViaHolder || d.Remaining >= last {
				t.Fatalf("check %d: %d remaining via %v after %d; want fewer, via the holder", i, d.Remaining, d.Via, last)
			}
			last = d.Remaining
		}
	}
}
