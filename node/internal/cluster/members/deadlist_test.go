package members

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestANewMemberLearnsOfTheDead(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		all[2].Close()
		await(t, all[0], time.Minute, hasState("n2", Dead))
		time.Sleep(2 * time.Minute) // memberlist has forgotten it
		late := w.start("n3", 3, nil, 0)
		await(t, late, 5*time.Second, hasState("n2", Dead))
		got, _ := late.View().Get("n2")
		if want, _ := all[0].View().Get("n2"); got != want {
			t.Errorf("n3 knows n2 as %+v, want %+v", got, want)
		}
	})
}

func TestATruncatedDeadListHasItsWholeRuns(t *testing.T) {
	list := []deadRun{
		{"n1", netip.MustParseAddrPort("10.0.0.1:7072"), meta{startID: 1}},
		{"n2", netip.MustParseAddrPort("[2001:db8::2]:7072"), meta{startID: 2, zone: "b"}},
	}
	first, whole := encodeDeadList(list[:1]), encodeDeadList(list)
	for size := 1; size <= len(whole); size++ {
		want := 0
		if size == len(whole) {
			want = 2
		} else if size >= len(first) {
			want = 1
		}
		isSame := func(a, b deadRun) bool {
			return a.name == b.name && a.addr == b.addr && a.meta.startID == b.meta.startID
		}
		if got := decodeDeadList(whole[:size]); !slices.EqualFunc(got, list[:want], isSame) {
			t.Fatalf("%d of %d bytes: got %v, want %v", size, len(whole), got, list[:want])
		}
	}
}
