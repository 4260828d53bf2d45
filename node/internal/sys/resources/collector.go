package resources

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// The garbage collector runs when the heap has doubled, unless told otherwise. That suits neither
// end of what a node is. Its lines lie beside the heap (bucket/table/internal/offheap), so the heap is
// mostly small: the collector would run many times a second, for the few megabytes that requests
// leave behind. Where the heap is large, the process would grow to twice what it needs. So how much
// may gather between two runs is set by room, and not as a part of the heap.

const (
	// leastRoom is what may gather where the heap is small: some 10,000 requests' worth.
	leastRoom = 32 << 20
	// mostRoom is what may gather where it is large; between the two it is a part of it, roomPart.
	mostRoom = 512 << 20
	roomPart = 16
	// smallestHeap is the heap below which Go lets as much gather as if there were so much.
	smallestHeap = 4 << 20
	// leastPercent keeps the collector from running all the time on a machine with a terabyte.
	leastPercent = 2
)

// tuneCollector has the collector run when that much has gathered, from now on. It does nothing
// where the operator has set GOGC.
func tuneCollector() {
	if os.Getenv("GOGC") != "" {
		return
	}
	t := &collectorTuner{percent: 100}
	t.sample[0].Name = "/gc/heap/live:bytes"
	t.next()
}

// A collectorTuner sets GOGC anew after each run of the collector.
type collectorTuner struct {
	sample  [1]metrics.Sample
	percent int
}

// A sentinel is garbage as soon as it is made, so that its finalizer is called after the next run.
type sentinel struct{ _ *byte }

// next sets GOGC for what lives now, and has itself called after the next run. The runtime calls
// finalizers one after the other.
func (t *collectorTuner) next() {
	metrics.Read(t.sample[:])
	// Setting it stops the world for some microseconds.
	if p := roomPercent(t.sample[0].Value.Uint64()); p < t.percent*9/10 || p > t.percent*11/10 {
		t.percent = p
		debug.SetGCPercent(p)
	}
	runtime.SetFinalizer(&sentinel{}, func(*sentinel) { t.next() })
}

// roomPercent returns GOGC for a heap with so many live bytes.
func roomPercent(live uint64) int {
	live = max(live, smallestHeap) // else the first run would come late
	return max(int(min(max(live/roomPart, leastRoom), mostRoom)*100/live), leastPercent)
}
