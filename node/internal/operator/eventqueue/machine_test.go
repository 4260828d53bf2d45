package eventqueue

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

// Nodes die and join, messages get lost, and the webhook fails for a minute. Each notice arrives
// once, whichever nodes have seen the reason.
func TestEachNoticeOnce(t *testing.T) {
	for seed := range uint64(15) {
		w := newSimulation(t, seed)
		w.lost = 0.05
		for i := range 3 {
			w.join(fmt.Sprint("n", i))
		}
		w.run(10 * time.Second)
		began := w.now
		w.down = func() bool { since := w.now.Sub(began); return since > 30*time.Second && since < 90*time.Second }
		want, seen := map[string]bool{}, map[string]bool{}
		// Each key is denied for half a minute, at nodes that change.
		for key := range 40 {
			w.in(time.Duration(w.random.IntN(180))*time.Second, func() {
				for i := range 10 {
					w.in(time.Duration(i)*3*time.Second, func() {
						n, at := w.newEvent(key), w.live()[w.random.IntN(len(w.live()))]
						seen[n.ID().String()] = true
						at.Add(w.now, n)
						// a node that dies before takes the notice along, until another one has a
						// reason
						w.in(3*time.Second, func() {
							if at.alive {
								want[n.ID().String()] = true
							}
						})
					})
				}
			})
		}
		for i := range 5 { // one node dies and comes back, and one joins, time and again
			w.in(time.Duration(20+i*35)*time.Second, func() {
				n := w.live()[w.random.IntN(3)]
				w.kill(n)
				if i%2 == 0 {
					w.join(fmt.Sprint("late", i))
				}
				w.in(time.Duration(w.random.IntN(12))*time.Second, func() { w.join(n.Name) })
			})
		}
		w.run(8 * time.Minute)
		for id := range want {
			if n := w.got[id]; n != 1 && !(n == 2 && w.excused[id]) {
				t.Errorf("seed %d: %s arrived %d times", seed, id, n)
			}
		}
		for id := range w.got {
			if !seen[id] {
				t.Errorf("seed %d: %s arrived, and nobody has seen a reason", seed, id)
			}
		}
	}
}

// A key that stays near its limit for some windows brings a notice for each window, and one when it
// has room again. Each comes once, though a node dies.
func TestRecovered(t *testing.T) {
	for seed := range uint64(20) {
		w := newSimulation(t, seed)
		for i := range 3 {
			w.join(fmt.Sprint("n", i))
		}
		w.run(10 * time.Second)
		busy := true
		w.room = func(string) bool { return !busy }
		for i := range 20 {
			w.in(time.Duration(i)*10*time.Second, func() {
				n := w.newEvent(1)
				n.Below = 80
				w.live()[i%len(w.live())].Add(w.now, n)
			})
		}
		w.in(95*time.Second, func() { w.kill(w.nodes[seed%3]) })
		w.in(200*time.Second, func() { busy = false })
		w.run(199 * time.Second)
		if n := len(w.got); n != 4 {
			t.Errorf("seed %d: %d notices in 200 seconds, want 4", seed, n)
		}
		w.run(5 * time.Minute)
		if n := len(w.got); n != 5 {
			t.Errorf("seed %d: %d notices in the end, want 5", seed, n)
		}
		for id, n := range w.got {
			if n != 1 && !w.excused[id] {
				t.Errorf("seed %d: %s arrived %d times", seed, id, n)
			}
		}
	}
}

// A sliding window begins with its notice, not with a multiple of its length. So a key that is near
// its limit for long brings no two notices in a moment.
func TestSlidingWindows(t *testing.T) {
	w := newSimulation(t, 1)
	n := w.join("n0")
	began := w.now.Truncate(time.Hour).Add(time.Hour - time.Minute) // the next number begins in a minute
	w.run(began.Sub(w.now))
	for w.now.Before(began.Add(150 * time.Minute)) {
		notice := w.newEvent(1)
		notice.Window, notice.Until = notice.Seen/time.Hour.Milliseconds(), w.now.Add(time.Hour).UnixMilli()
		n.Add(w.now, notice)
		w.run(10 * time.Second)
		if got, want := len(w.got), 1+int(w.now.Sub(began)/time.Hour); got != want && w.now.Sub(began)%time.Hour > 20*time.Second {
			t.Fatalf("after %v %d notices, want %d", w.now.Sub(began), got, want)
		}
	}
}

// A node that stops hands on what it has. The last one says what is left.
func TestLeave(t *testing.T) {
	w := newSimulation(t, 1)
	a, b := w.join("a"), w.join("b")
	w.down = func() bool { return true }
	w.run(10 * time.Second)
	for key := range 20 {
		a.Add(w.now, w.newEvent(key))
	}
	for i, n := range []*simNode{a, b} {
		n.Leave(w.now)
		w.run(3 * time.Second)
		rest, busy := n.Remaining()
		if want := 20 * i; len(rest) != want || busy {
			t.Errorf("%s has %d notices that no other node has, want %d; busy: %v", n.Name, len(rest), want, busy)
		}
		w.kill(n)
		w.run(10 * time.Second)
	}
}

// Members that are about to stop get no notices, however often gossip still lists them. When they
// are gone, nobody waits to tell them something.
func TestSeveralStop(t *testing.T) {
	w := newSimulation(t, 1)
	m := New(Member{"a", 1}, w.random)
	others := []Member{{"b", 1}, {"c", 1}, {"d", 1}}
	m.SetMembers(w.now, others)
	for _, name := range []string{"b", "c"} {
		m.pendingDone[name] = []ID{{}}
		m.HandleResponse(w.now, &Call{To: name}, &Response{Leaving: true})
		m.SetMembers(w.now, others)
	}
	m.Leave(w.now)
	m.SetMembers(w.now, others)
	if got := m.ranking.members; len(got) != 1 || got[0].Name != "d" {
		t.Errorf("these get notices: %v, want d alone", got)
	}
	m.pendingDone["b"] = []ID{{}}
	m.SetMembers(w.now, others[2:])
	if _, busy := m.Remaining(); busy || len(m.pendingDone) > 0 {
		t.Errorf("b and c are gone, and are yet to be told %v; busy: %v", m.pendingDone, busy)
	}
}

// A notice is known to be delivered for as long as another one may not follow.
func TestDeliveredIsKeptLongEnough(t *testing.T) {
	w := newSimulation(t, 1)
	m := New(Member{"a", 1}, w.random)
	n := w.newEvent(1)
	m.finish(w.now, n.ID(), w.now.Add(time.Hour).UnixMilli())
	m.finish(w.now, n.ID(), w.now.Add(time.Minute).UnixMilli())
	w.now = w.now.Add(59 * time.Minute)
	m.removeExpired(w.now)
	n.Seen = w.now.UnixMilli()
	m.Add(w.now, n)
	if len(m.waiting) != 0 {
		t.Error("the notice would be delivered again within its hour")
	}
}

// A webhook that fails is asked less and less, and does not hold up another one. What is too old is
// given up.
func TestFailingWebhook(t *testing.T) {
	w := newSimulation(t, 1)
	m := New(Member{"n0", 1}, w.random)
	tries := 0
	given := 0
	delivered := 0
	for key := range 2 * maxPerTarget {
		n := w.newEvent(key)
		m.Add(w.now, n)
		if dropped := m.counts["shop"]["dropped"]; dropped != uint64(max(key+1-maxPerTarget, 0)) {
			t.Fatalf("after notice %d of a webhook %d are dropped", key, dropped)
		}
	}
	other := w.newEvent(0)
	other.Target = "other"
	m.Add(w.now, other)
	for began := w.now; w.now.Sub(began) < 25*time.Hour; w.now = w.now.Add(time.Minute) {
		work := m.Step(w.now)
		given += len(work.GivenUp)
		for _, d := range work.Sends {
			if d.Target == "other" {
				delivered++
				m.Sent(w.now, &d, Delivered, 0)
				continue
			}
			tries++
			m.Sent(w.now, &d, Failed, 0)
		}
	}
	if delivered != 1 || given != maxPerTarget || tries < 500 || tries > 4000 {
		t.Errorf("delivered %d, given up %d, and %d tries in a day", delivered, given, tries)
	}
}

func TestIDs(t *testing.T) {
	n := Event{Policy: "shop", Target: TargetOf("https://example.com"), Trigger: "80%", Rule: "all", Key: "user=42", Limit: "5/1m", Window: 7}
	text, err := n.ID().MarshalText()
	var id ID
	if err != nil || id.UnmarshalText(text) != nil || id != n.ID() {
		t.Errorf("%s is read as %v", text, id)
	}
	for _, change := range []func(*Event){
		func(n *Event) { n.Policy, n.Target = "shop"+n.Target[:1], n.Target[1:] }, func(n *Event) { n.Trigger = "90%" }, func(n *Event) { n.Instance = 1 }, func(n *Event) { n.Window++ },
	} {
		other := n
		change(&other)
		if other.ID() == n.ID() {
			t.Errorf("%+v has the same ID", other)
		}
	}
	for _, bad := range []string{"", "msg_1_2", "msg_" + string(text[4:36]) + "_x", "msg_" + string(make([]byte, 32)) + "_1"} {
		if id.UnmarshalText([]byte(bad)) == nil {
			t.Errorf("%q is read as an ID", bad)
		}
	}
}

// Members that have copies of each other's notices stop at the same time. None relies on the other.
func TestLeaveTogether(t *testing.T) {
	w := newSimulation(t, 1)
	a, b := w.join("a"), w.join("b")
	w.down = func() bool { return true }
	w.run(10 * time.Second)
	for key := range 20 {
		[]*simNode{a, b}[key%2].Add(w.now, w.newEvent(key))
	}
	w.run(10 * time.Second)
	a.Leave(w.now)
	b.Leave(w.now)
	if _, busy := a.Remaining(); !busy {
		t.Error("a does not ask whether b keeps its copies")
	}
	w.run(3 * time.Second)
	for _, n := range []*simNode{a, b} {
		if rest, busy := n.Remaining(); len(rest) != 20 || busy {
			t.Errorf("%s has %d notices that no other node keeps, want 20; busy: %v", n.Name, len(rest), busy)
		}
	}
}

// All nodes are stopped while the webhook fails, and start again one after the other. Each notice
// arrives once, also if its reason lasts.
func TestAllRestart(t *testing.T) {
	for seed := range uint64(20) {
		w := newSimulation(t, seed)
		for i := range 3 {
			w.join(fmt.Sprint("n", i))
		}
		w.run(10 * time.Second)
		see := func() {
			for key := range 20 {
				n := w.newEvent(key)
				n.Window, n.Until = 7, w.now.Truncate(24*time.Hour).Add(24*time.Hour).UnixMilli()
				w.live()[w.random.IntN(len(w.live()))].Add(w.now, n)
			}
		}
		see()
		if seed%2 == 0 { // half of the runs stop before the notices are delivered
			w.down = func() bool { return true }
		}
		w.run(20 * time.Second)
		saved := map[string][]byte{}
		for _, n := range w.live() {
			text, err := json.Marshal(n.Save(w.now))
			if err != nil {
				t.Fatal(err)
			}
			saved[n.Name] = text
			w.kill(n)
		}
		w.run(time.Duration(seed%20) * 10 * time.Minute)
		w.down = func() bool { return false }
		for i := range 3 {
			n := w.join(fmt.Sprint("n", (int(seed)+i)%3))
			var s Saved
			if err := json.Unmarshal(saved[n.Name], &s); err != nil {
				t.Fatal(err)
			}
			n.Restore(w.now, s)
			see()
			w.run(time.Second)
		}
		w.run(3 * time.Minute)
		if len(w.got) != 20 {
			t.Errorf("seed %d: %d notices arrived, want 20", seed, len(w.got))
		}
		for id, n := range w.got {
			if n != 1 {
				t.Errorf("seed %d: %s arrived %d times", seed, id, n)
			}
		}
	}
}

// A node that comes back after hours does not deliver again what the others have delivered and
// forgotten.
func TestLateReturn(t *testing.T) {
	w := newSimulation(t, 1)
	w.starts = uint64(w.now.UnixNano())
	a := w.join("a")
	w.join("b")
	w.run(10 * time.Second)
	w.down = func() bool { return true }
	for key := range 20 {
		a.Add(w.now, w.newEvent(key))
	}
	w.run(10 * time.Second)
	saved := a.Save(w.now)
	w.kill(a)
	w.down = func() bool { return false }
	w.run(2 * time.Hour)
	for range 2 { // it is stopped again before it has taken them back
		again := w.join("a")
		again.Restore(w.now, saved)
		saved = again.Save(w.now)
		w.kill(again)
		w.run(3 * time.Second)
	}
	w.join("a").Restore(w.now, saved)
	w.run(5 * time.Minute)
	for id, n := range w.got {
		if n != 1 {
			t.Errorf("%s arrived %d times", id, n)
		}
	}
	if len(w.got) != 20 {
		t.Errorf("%d notices arrived, want 20", len(w.got))
	}
}

// A webhook hears when a key has room again and how much it has used then, not what the first
// notice said.
func TestRecoveredBody(t *testing.T) {
	w := newSimulation(t, 1)
	m := New(Member{"n0", 1}, w.random)
	n := w.newEvent(1)
	n.Trigger = Recovered
	n.Max = 5
	n.Used = 4
	m.Add(w.now, n)
	for range 10 {
		w.now = w.now.Add(2 * time.Second)
		work := m.Step(w.now)
		for _, d := range work.Peeks {
			m.Peeked(w.now, &d, 1, true)
		}
		for _, d := range work.Sends {
			want := `"used":1,"remaining":4`
			if text := string(d.Body()); !strings.Contains(text, want) || strings.Contains(text, time.UnixMilli(n.Seen).UTC().Format(`"timestamp":"2006-01-02T15:04:05Z"`)) {
				t.Errorf("the webhook gets %s", text)
			}
			return
		}
	}
	t.Error("nothing was sent")
}

// The times of a notice come from another member or from a file, so they may be anything.
func TestABodyOfAnyTime(t *testing.T) {
	for _, ms := range []int64{math.MinInt64, -1 << 50, 1 << 50, math.MaxInt64} {
		n := Event{Trigger: "denied", Seen: ms, Until: ms, RecoveredAt: ms}
		if body := n.Body(); !json.Valid(body) {
			t.Errorf("at %d: %s", ms, body)
		}
	}
}
