package node

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A side's share falls at once. It rises only after the other members are heard for a while, and no
// returned entries come in any more.
func TestSplitEndsAfterMerge(t *testing.T) {
	var h healing
	two, three, whole := &split{visible: 2, whole: 5}, &split{visible: 3, whole: 5}, (*split)(nil)
	for _, step := range []struct {
		at      time.Duration
		s, was  *split
		merging bool
		want    bool
	}{
		{1, two, whole, false, true},
		{2, two, two, false, true},
		{3, three, two, false, false},
		{5, whole, two, false, false},
		{6, whole, two, true, false}, // heard for 3, but returned entries came in
		{8, whole, two, false, false},
		{9, two, two, false, true}, // cut again: the time starts again
		{10, whole, two, false, false},
		{12, whole, two, false, false},
		{13, whole, two, false, true},
		{14, whole, whole, false, true},
	} {
		if step.merging {
			h.lastMerge = step.at
		}
		if got := h.mayReplace(step.at, 3, step.s, step.was); got != step.want {
			t.Errorf("mayReplace() at %d from %v to %v: %v; want the opposite", step.at, step.was, step.s, got)
		}
	}
}

func TestSplitShares(t *testing.T) {
	want := func(text string) table.LimitRequest {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return table.LimitRequest{Limit: l}
	}
	for _, c := range []struct {
		s            split
		o            transport.OnSplit
		text         string
		way          splitEffect
		count, burst uint32
	}{
		{split{visible: 2, whole: 3}, transport.SplitFull, "100/1m", splitDecide, 100, 0},
		{split{visible: 2, whole: 3}, transport.SplitShare, "100/1m", splitDecide, 66, 0},
		{split{visible: 1, whole: 3}, transport.SplitShare, "100/1m", splitDecide, 33, 0},
		{split{visible: 1, whole: 3}, transport.SplitShare, "2/1m", splitNoShare, 0, 0},
		{split{visible: 1, whole: 2}, transport.SplitShare, "4294967295/1m", splitDecide, 2147483647, 0},
		{split{visible: 2, whole: 3}, transport.SplitShare, "10/1s token_bucket burst=20", splitDecide, 6, 13},
		{split{visible: 2, whole: 3}, transport.SplitShare, "10/1s token_bucket burst=5", splitDecide, 6, 3},
		{split{visible: 1, whole: 3}, transport.SplitShare, "10/1s token_bucket burst=2", splitNoShare, 0, 0},
		{split{visible: 2, whole: 3}, transport.SplitShare, "1/3s token_bucket burst=15", splitDecide, 1, 10},
		{split{visible: 2, whole: 3}, transport.SplitShare, "30/1m token_bucket burst=1", splitDecide, 20, 1},
		{split{visible: 2, whole: 3}, transport.SplitDeny, "100/1m", splitDecide, 100, 0},
		{split{visible: 2, whole: 4}, transport.SplitDeny, "100/1m", splitUnavailable, 100, 0},
		{split{visible: 1, whole: 3}, transport.SplitDeny, "100/1m", splitUnavailable, 100, 0},
	} {
		wants := []table.LimitRequest{want(c.text)}
		way := c.s.lowerLimits(c.o, wants)
		l := wants[0].Limit
		if way != c.way || l.Count != c.count || l.Burst != c.burst {
			t.Errorf("%+v %v %s: %d, %d burst %d; want %d, %d burst %d", c.s, c.o, c.text, way, l.Count, l.Burst, c.way, c.count, c.burst)
		}
	}
}

// The shares of two or three sides never add up to more than the limit, and not to nothing either.
func TestSplitSharesAddUp(t *testing.T) {
	for whole := 2; whole < 9; whole++ {
		for first := 1; first < whole; first++ {
			for second := 1; first+second <= whole; second++ {
				wantSharesToAddUp(t, whole, first, second, whole-first-second)
			}
		}
	}
}

func wantSharesToAddUp(t *testing.T, whole int, sides ...int) {
	for count := uint32(1); count < 40; count++ {
		var sum uint32
		isServed := count > 1 || 2*sides[0] == whole
		for i, visible := range sides {
			s := split{visible: visible, whole: whole, hasFirstSeat: i == 0}
			sum += s.share(count)
			isServed = isServed || !s.isMinority()
		}
		if sum > count || (isServed && sum == 0) {
			t.Errorf("the shares of the sides %v add up to %d, want 1 to %d", sides, sum, count)
		}
	}
}

// A node that hears no other member grants what on_split allows, for every node that callers use.
func TestOnSplit(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		waitSettled(t, a, b, c)
		cutLink(a, b, true)
		cutLink(a, c, true)
		eventually(t, "a hears nobody, b and c not a", func() bool {
			x := a.split.Load()
			y := b.split.Load()
			z := c.split.Load()
			return x != nil && x.visible == 1 && y != nil && y.visible == 2 && z != nil && z.visible == 2
		})
		l := limit(t, "9/1h")
		try := func(n *testNode, key string, o transport.OnSplit) (admitted int, last transport.Decision) {
			t.Helper()
			for range 12 {
				r := transport.Request{Deadline: time.Now().Add(testTimeout), Checks: []transport.Check{
					{Key: []byte(key), Limits: []transport.Limit{l}, Hits: 1, OnSplit: o, Unavailable: transport.Deny}}}
				n.Check(&r)
				last = r.Decisions[0]
				if last.Allowed {
					admitted++
				}
			}
			return admitted, last
		}
		for key, o := range map[string]transport.OnSplit{"full": transport.SplitDefault, "share": transport.SplitShare, "deny": transport.SplitDeny} {
			small, last := try(a, key, o)
			large, _ := try(b, key, o)
			want := map[string][2]int{"full": {9, 9}, "share": {3, 6}, "deny": {0, 9}}[key]
			if small != want[0] || large != want[1] {
				t.Errorf("%s: %d and %d admitted, want %v", key, small, large, want)
			}
			if silent := last.Via == transport.ViaUnavailable; silent != (key == "deny") {
				t.Errorf("%s: the smaller side answers %+v; want unavailable only with on_split deny", key, last)
			}
			// An explanation follows on_split, too.
			peek := []transport.Check{{Limits: []transport.Limit{limit(t, "9/1h")}, OnSplit: o}}
			left := map[string]uint32{"full": 9, "share": 3, "deny": 0}[key]
			// the fresh key's partition may have to be claimed first
			eventually(t, key+" is explained", func() bool {
				e := a.Explain([]byte("fresh "+key), peek)
				return len(e.Limits) == 1 && e.Limits[0].Remaining == left && e.Limits[0].Allowed == (key != "deny")
			})
		}
	})
}

// A limit in the shadow denies nothing, also where this side's share of it is 0.
func TestAShadowDeniesNothingInASplit(t *testing.T) {
	inSim(t, func(s *sim) {
		nodes := s.live()
		holder, other := nodes[0], nodes[1]
		s.crash(nodes[2], true)
		time.Sleep(time.Second)
		for _, text := range []string{"1/1d", "10/1d token_bucket burst=1"} {
			shadow := limit(t, text)
			shadow.Shadow = true
			for _, x := range []*simNode{holder, other} {
				c := check(s.keyHeldBy(holder, text+x.name), 1, limit(t, "100/1h"), shadow)
				c.OnSplit = transport.SplitShare
				s.request(x, c)
				if d := s.request(x, c)[0]; !d.Allowed || d.Limit >= 100 || d.Current != 2 || d.Shadowed != 2 {
					s.t.Errorf("%s at %s: %+v; want the second hit of a share allowed, and the shadow over its limit", text, x.name, d)
				}
			}
		}
	})
}
