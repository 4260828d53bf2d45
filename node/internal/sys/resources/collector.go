package resources

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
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
	if hasGOGC() {
		return
	}
	t := &collectorTuner{percent: 100}
	t.sample[0].Name = "/gc/heap/live:bytes"
	t.next()
}

func hasGOGC() bool { return os.Getenv("GOGC") != "" }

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
	return max(int(headroomFor(live)*100/live), minGCPercent)
}

func headroomFor(live uint64) uint64 { return min(max(live/headroomDivisor, minHeadroom), maxHeadroom) }

const (
	// idleAllocation is how much a node may allocate within memoryPollInterval, and still count as idle.
	idleAllocation = 1 << 20
	// idleGarbageDivisor sets the fraction of the headroom that an idle node may keep.
	idleGarbageDivisor = 4
)

// An idleCollector returns the headroom to the system once a burst is over. The runtime would keep it
// for the next burst.
type idleCollector struct {
	allocated uint64 // in all, at the last poll
}

// A heapSample is the state of the heap, in bytes.
type heapSample struct {
	allocated uint64 // since the process started
	live      uint64 // at the last collection
	resident  uint64 // objects, dead or alive, and free memory that the system has not got back
}

func sampleHeap() heapSample {
	samples := [...]metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples[:])
	return heapSample{samples[0].Value.Uint64(), samples[1].Value.Uint64(), samples[2].Value.Uint64() + samples[3].Value.Uint64()}
}

// isDue reports whether to collect now. Call it once per memoryPollInterval.
func (c *idleCollector) isDue(heap heapSample) bool {
	isIdle := heap.allocated-c.allocated < idleAllocation
	c.allocated = heap.allocated
	return isIdle && heap.resident > heap.live+headroomFor(heap.live)/idleGarbageDivisor
}

// run collects whenever it is due, until ended is closed. It needs a goroutine of its own, because a
// collection of a large heap would delay the repayment of loans.
func (c *idleCollector) run(ended <-chan struct{}) {
	poll := time.NewTicker(memoryPollInterval)
	defer poll.Stop()
	for {
		select {
		case <-ended:
			return
		case <-poll.C:
			if c.isDue(sampleHeap()) {
				debug.FreeOSMemory()
			}
		}
	}
}
