//go:build linux && (amd64 || arm64)

package table

import (
	"fmt"
	"testing"
	"time"
)

// The garbage collector's settings assume that entries are off the heap. That must include those
// from another node or a snapshot, or the collector would run constantly.
func TestEntriesArriveOutsideTheHeap(t *testing.T) {
	from := openPartition(1000)
	from.SetGeneration(GenerationName{1, 1})
	for i := range 500 {
		take(t, from, noon, 1, request(sliding(10, time.Hour), fmt.Sprint(i)))
	}
	if onHeap(&from.own) {
		t.Fatal("the entries of Take are on the heap, want them in reserved addresses")
	}
	for _, x := range []struct {
		name    string
		use     func(*Partition, *Prepared)
		entries int
	}{
		{"Replace", (*Partition).Replace, 500},
		{"Apply", (*Partition).Apply, 500},
		{"Merge", (*Partition).Merge, 500},
		{"Discard", func(_ *Partition, pr *Prepared) { pr.Discard() }, 0},
		{"Apply too late", func(p *Partition, pr *Prepared) { p.SetSeq(1 << 40); p.Apply(pr) }, 0},
	} {
		p := openPartition(1000)
		p.SetState(Closed, 1)
		pr := prepare(t, p, noon, from.ExportAll(noon, true))
		x.use(p, pr)
		if p.Len() != x.entries {
			t.Errorf("%s: %d entries, want %d", x.name, p.Len(), x.entries)
		}
		for h := range p.generations {
			if h.count > 0 && onHeap(h) {
				t.Errorf("%s: %d entries are on the heap", x.name, h.count)
			}
		}
	}
}

// onHeap reports whether the entries are on the heap. Off the heap, their slice has spare capacity.
func onHeap(h *generation) bool { return len(h.Items) == cap(h.Items) }
