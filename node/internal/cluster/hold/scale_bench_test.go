package hold_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// What events cost the loop of a node in large clusters. Nothing else of the node runs meanwhile.
// Package node charges these times to nodes in simulated time (node/sim_large_test.go).
func BenchmarkCluster(b *testing.B) {
	for _, members := range []int{24, 100, 300, 1000} {
		const parts = 4093
		view := hold.ViewChanged{MayHold: true}
		for i := range members - 1 {
			view.Members = append(view.Members, hold.Peer{Name: fmt.Sprintf("n%04d", i+1), StartID: uint64(i + 2), Serving: true})
		}
		holder := func(p int) (string, uint64) { // always another member: this node would claim what it is home to
			i := 1 + p%(members-1)
			return fmt.Sprintf("n%04d", i), uint64(i + 1)
		}
		names := make([]string, parts)
		for p := range names {
			names[p], _ = holder(p)
		}
		view.Home = func(p int) string { return names[p] }
		view.Successors = func(p int) [2]string { return [2]string{names[(p+1)%parts]} }
		m := hold.New(hold.Config{Name: "n0000", StartID: 1, Partitions: parts, Timers: hold.Patience(1)})
		now := time.Hour
		m.Step(now, hold.Tick{})
		m.Step(now, view)
		info := func(p int, epoch uint64) *hold.HolderInfo {
			name, start := holder(p)
			return &hold.HolderInfo{PartitionID: hold.PartitionID(p), Hold: hold.Hold{Epoch: epoch, StartID: start, Holder: name}, Replica: names[(p+1)%parts]}
		}
		hear := func(p int, msg hold.Message) {
			name, start := holder(p)
			m.Step(now, &hold.Received{From: name, StartID: start, Message: msg})
		}
		for p := range parts {
			hear(p, info(p, 4))
		}
		run := func(what string, f func(i int)) {
			b.Run(fmt.Sprint(what, "/", members), func(b *testing.B) {
				for i := 0; b.Loop(); i++ {
					f(i)
				}
			})
		}
		run("view", func(int) {
			for _, e := range m.Step(now, view) {
				if e, ok := e.(hold.RouteChanged); ok {
					m.Route(e.Partition)
				}
			}
		})
		run("tick", func(int) { now += 20 * time.Millisecond; m.Step(now, hold.Tick{}) })
		run("alive", func(i int) { hear(i%parts, &hold.Heartbeat{}) })
		run("announcement", func(i int) { hear(1, info(1, uint64(6+2*i))) })
	}
}
