package resources

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"testing"
	"time"
)

func TestGCPercent(t *testing.T) {
	for _, x := range []struct {
		live uint64
		want int
	}{
		{0, 800}, {1 << 20, 800}, {32 << 20, 100}, {320 << 20, 10}, {1 << 30, 6}, {1 << 40, minGCPercent},
	} {
		if got := gcPercent(x.live); got != x.want && got != x.want+1 {
			t.Errorf("%d MiB live: GOGC %d, want %d", x.live>>20, got, x.want)
		}
	}
}

// After a collection, the headroom follows the live heap.
func TestHeadroomFollowsTheHeap(t *testing.T) {
	was := debug.SetGCPercent(100)
	defer debug.SetGCPercent(was)
	t.Setenv("GOGC", "")
	tuneCollector()
	large := make([]byte, 200<<20)
	gogc := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	deadline := time.Now().Add(30 * time.Second)
	for {
		runtime.GC()
		metrics.Read(gogc)
		p := gogc[0].Value.Uint64()
		if p <= 20 { // 32 MiB beside 200
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("GOGC is %d with 200 MiB that live", p)
		}
		runtime.Gosched()
	}
	runtime.KeepAlive(large)
}

func TestIdleNodeReturnsItsGarbage(t *testing.T) {
	const mib = 1 << 20
	var c idleCollector
	for _, step := range []struct {
		when string
		heap heapSample
		want bool
	}{
		{"during a burst", heapSample{allocated: 100 * mib, live: 20 * mib, resident: 50 * mib}, false},
		{"after it", heapSample{allocated: 100 * mib, live: 20 * mib, resident: 50 * mib}, true},
		{"with little garbage", heapSample{allocated: 100 * mib, live: 20 * mib, resident: 25 * mib}, false},
		{"with little for a large heap", heapSample{allocated: 100 * mib, live: 4000 * mib, resident: 4030 * mib}, false},
	} {
		if got := c.isDue(step.heap); got != step.want {
			t.Errorf("%s: isDue(%+v) = %v, want %v", step.when, step.heap, got, step.want)
		}
	}
}
