package node

import "testing"

// A node that has just become ready does not say that partitions are still to come.
func TestStatsOfAReadyNode(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		a := nw.startNode(t, "a")
		waitServing(t, a)
		b := nw.startNode(t, "b", a.seed())
		eventually(t, "b is ready", b.Ready)
		if s := b.Stats(); s.Counts.HomeNotHeld > 0 || s.Held == 0 {
			t.Errorf("Counts = %+v; want all home partitions held", s.Counts)
		}
	})
}
