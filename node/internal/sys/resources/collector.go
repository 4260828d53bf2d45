package resources

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// By default the garbage collector runs when the heap has doubled, which suits neither a small nor
// a large node. The table is off the heap, so the heap is usually small, and the collector would
// run many times a second for the few megabytes that requests leave behind. With a large heap, the
// process would grow to twice what it needs. So this file sets the headroom, the garbage that may
// accumulate between two collections, in bytes.

const (
	// minHeadroom applies to a small heap: the garbage of about 10,000 requests.
	minHeadroom = 32 << 20
	// maxHeadroom applies to a large heap. In between, the headroom is 1/headroomDivisor of the heap.
	maxHeadroom     = 512 << 20
	headroomDivisor = 16
	// smallestHeap is Go's minimum heap target: it treats a smaller heap as one of this size.
	smallestHeap = 4 << 20
	// minGCPercent keeps the collector from running constantly on a host with a terabyte.
	minGCPercent = 2
)

// tuneCollector keeps the collector at this headroom from now on. It does nothing if the operator
// has set GOGC.
func tuneCollector() {
	if os.Getenv("GOGC") != "" {
		return
	}
	t := &collectorTuner{percent: 100}
	t.sample[0].Name = "/gc/heap/live:bytes"
	t.next()
}

// A collectorTuner adjusts GOGC after each collection.
type collectorTuner struct {
	sample  [1]metrics.Sample
	percent int
}

// A sentinel is garbage as soon as it is created, so its finalizer runs after the next collection.
type sentinel struct{ _ *byte }

// next sets GOGC for the current live heap, and schedules itself for after the next collection. The
// runtime runs finalizers sequentially.
func (t *collectorTuner) next() {
	metrics.Read(t.sample[:])
	// Setting it stops the world for some microseconds.
	if p := gcPercent(t.sample[0].Value.Uint64()); p < t.percent*9/10 || p > t.percent*11/10 {
		t.percent = p
		debug.SetGCPercent(p)
	}
	runtime.SetFinalizer(&sentinel{}, func(*sentinel) { t.next() })
}

// gcPercent returns GOGC for a live heap of the given size.
func gcPercent(live uint64) int {
	live = max(live, smallestHeap) // otherwise the first collection would come late
	return max(int(min(max(live/headroomDivisor, minHeadroom), maxHeadroom)*100/live), minGCPercent)
}
