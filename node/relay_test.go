package node

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/peer"
)

// relayed sends a coalesced batch entry to the holder through another member, and returns the
// response and the entry.
func relayed(t *testing.T, via *testNode, times uint32, key string, l transport.Limit, countDenied bool) (peer.Result, *peer.Entry) {
	t.Helper()
	c := transport.Check{Key: []byte(key), Hits: 1, Limits: []transport.Limit{l}}
	k := via.hasher.Load().Key(c.Key)
	wants := appendLimitRequests(nil, 0, &c, k)
	wants[0].CountDenied = countDenied
	e := &peer.Entry{Request: peer.Request{Partition: uint16(k.Partition(ring.Partitions)), Limits: wants, Hits: 1, Relay: true}, Times: times, TimeLeft: time.Second}
	var a peer.Result
	via.Relay(via.Now(), []peer.RelayItem{{Entry: e, Result: &a}})
	return a, e
}

// The relay sends one check for a whole batch entry, and passes on the holder's decision for the
// first denied check.
func TestCoalescedChecksAreRelayedAsOne(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		waitSettled(t, nodes[0], nodes[1], nodes[2])
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		forwarded := 0
		for i := range 30 {
			a, e := relayed(t, nodes[0], peer.MaxTimes, fmt.Sprint("key", i), limit(t, "3/1m"), true)
			if a.Code != peer.Decided || a.Granted != 3 || a.Allowed.Remaining != 0 {
				t.Fatalf("key %d: %+v; want 3 hits granted, and none remaining", i, a)
			}
			// The first denied check saw 3 hits and itself. All others count too.
			if a.Denied.Current != 4 {
				t.Errorf("key %d: the first denied check was told of %d hits; want 4", i, a.Denied.Current)
			}
			if !nodes[0].routes[e.Partition].Load().here() {
				forwarded++
			}
		}
		runtime.ReadMemStats(&after)
		if forwarded == 0 {
			t.Fatal("this node holds all keys")
		}
		if took := after.TotalAlloc - before.TotalAlloc; took > 16<<20 {
			t.Errorf("30 entries took %d MiB; want at most 16", took>>20)
		}
	})
}
