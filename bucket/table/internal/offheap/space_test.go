//go:build linux && (amd64 || arm64)

package offheap

import (
	"runtime"
	"testing"
)

// The space of an unreachable row is freed automatically.
func TestRowsLeaveNothingBehind(t *testing.T) {
	first := func() *item {
		var r Row[item]
		r.Resize(20_000)
		if r.space == nil {
			t.Fatal("Resize(20_000) put the row on the heap, want it in reserved addresses")
		}
		return &r.Items[0]
	}()
	// Other tests may have dropped rows too, so their addresses may come first.
	var others []Row[item]
	defer func() {
		for i := range others {
			others[i].Resize(0)
		}
	}()
	for range 1000 {
		runtime.GC()
		var r Row[item]
		r.Resize(20_000)
		others = append(others, r)
		if &r.Items[0] == first {
			return
		}
	}
	t.Error("the space of an unreachable row was not freed")
}
