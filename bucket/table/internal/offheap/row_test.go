package offheap

import (
	"testing"
)

// An item is as long as a cache line.
type item [8]uint64

// A row that grows, shrinks and moves keeps its items, and new ones are zero, whatever was there
// before.
func TestRowsBringNothingBack(t *testing.T) {
	for range 3 {
		var r Row[item]
		for _, n := range []int{8, 16, 64, 128, 512, 576, 64, 1024, 40_000, 128, 8, 0, 70_000, 200_000, 0} {
			kept := min(n, len(r.Items))
			clear(r.Items[kept:]) // as Resize wants it
			r.Resize(n)
			if len(r.Items) != n {
				t.Fatalf("len(Items) = %d, want %d", len(r.Items), n)
			}
			for i := range r.Items {
				want := item{}
				if i < kept {
					want = item{1, uint64(i)}
				}
				if r.Items[i] != want {
					t.Fatalf("%d items, %d kept: item %d = %v, want kept items unchanged and new ones zero", n, kept, i, r.Items[i])
				}
				r.Items[i] = item{1, uint64(i)}
			}
		}
	}
}
