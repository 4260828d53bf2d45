package node

import (
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
)

// A repeated handoff has the same entries and the same Seq as the first one, also if Seq is 0. The
// new holder may have counted on from the first one.
func TestHandoffSentAgainIsTheSame(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.startNode(t, "a")
		waitServing(t, a)
		l := limit(t, "5/1h")
		decideOn(a, 1, "k", l)
		for _, p := range []int{a.hasher.Load().Key([]byte("k")).Partition(ring.Partitions), 0} {
			done := make(chan [3]uint64)
			a.queue.runInLoop(func(lp *loop) {
				f := &hold.Handoff{PartitionID: hold.PartitionID(p)}
				lp.sendHandoff("nobody", f)
				first, entries := f.Seq, f.Entries
				lp.sendHandoff("nobody", f)
				if f.Entries != entries {
					t.Errorf("partition %d: sent %v, then %v; want the same entries", p, entries, f.Entries)
				}
				lp.resend(hold.Unacknowledged{Partition: p, Handoff: f}) // it was refused
				next := &hold.Handoff{PartitionID: hold.PartitionID(p)}  // a later handoff has a new Seq
				lp.sendHandoff("nobody", next)
				done <- [3]uint64{first, f.Seq, next.Seq}
			})
			if got := <-done; got[0] != got[1] || got[2] <= got[0] {
				t.Errorf("partition %d: counts %v, want the same twice, then a higher one", p, got)
			}
		}
	})
}
