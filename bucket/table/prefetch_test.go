package table

import (
	"strconv"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

func TestPrefetchChangesNothing(t *testing.T) {
	const keys = 500
	tab := openTable(uniformParts, keys)
	locations := make([]Location, keys)
	take := func(now bucket.Instant) (used uint64) {
		var out bucket.Outcome
		for i := range keys {
			w := [1]LimitRequest{uniformRequest(i)}
			locations[i] = Location{w[0].ID.Partition(uniformParts), w[0].ID.Key}
			tab.Partition(locations[i].Partition).Take(now, w[:], 1, &out)
			used += out.State.Current
		}
		return used
	}
	tab.Prefetch(locations) // there are no entries yet
	tab.Prefetch(nil)
	take(noon)
	tab.Prefetch(locations)
	tab.Prefetch(append(locations, Location{0, 0}, Location{uniformParts - 1, 1<<64 - 1}))
	p := tab.Partition(locations[0].Partition)
	p.mu.Lock()
	tab.Prefetch(locations) // it does not wait for a lock
	p.mu.Unlock()
	if used := take(noon); used != 2*keys {
		t.Errorf("%d hits count, want %d", used, 2*keys)
	}
}

// Batches of keys all over the table, with Prefetch and without.
func BenchmarkTakeBatch(b *testing.B) {
	for _, keys := range []int{1 << 10, 1 << 17, 5_000_000} {
		for _, n := range []int{1, 4, MaxPrefetch} {
			for _, prefetched := range []bool{false, true} {
				name := strconv.Itoa(keys) + "/" + strconv.Itoa(n) + map[bool]string{false: "", true: "/prefetched"}[prefetched]
				b.Run(name, func(b *testing.B) {
					tab := uniformTable(keys)
					var out bucket.Outcome
					var reqs [MaxPrefetch][1]LimitRequest
					var locations [MaxPrefetch]Location
					b.ResetTimer()
					i := 0
					for range b.N / n {
						for k := range n {
							i = (i + 7919) % keys
							w := &reqs[k][0]
							*w = uniformRequest(0)
							w.ID.Key = uint64(i) * 0x9e3779b97f4a7c15
							locations[k] = Location{w.ID.Partition(uniformParts), w.ID.Key}
						}
						if prefetched {
							tab.Prefetch(locations[:n])
						}
						for k := range n {
							tab.Partition(locations[k].Partition).Take(noon, reqs[k][:], 1, &out)
						}
					}
				})
			}
		}
	}
}
