package members

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestLeave(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		before := all[0].View()
		began := time.Now()
		if err := all[2].Leave(10 * time.Second); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("leaving took %v", took)
		}
		for _, m := range all[:2] {
			await(t, m, time.Second, hasState("n2", Left))
		}
		if got := changed(before, all[0].View()); got != "n2" {
			t.Errorf("n0 sees changes of %q, want of n2 alone", got)
		}
		// The others do not try to rejoin n2, and its state stays Left.
		time.Sleep(2 * time.Minute)
		for _, m := range all[:2] {
			if got, _ := m.View().Get("n2"); got.State != Left {
				t.Errorf("n2 is %v two minutes after it left, want left", got.State)
			}
			if lost := m.table.toRejoin(false); len(lost) > 0 {
				t.Errorf("toRejoin() = %v after the leave, want none", lost)
			}
		}
		if err := all[2].Leave(time.Second); err != nil {
			t.Errorf("second Leave() = %v, want nil", err)
		}
		again := w.start("n2", 2, nil, 0)
		await(t, all[1], 5*time.Second, hasState("n2", Alive))
		await(t, again, 5*time.Second, func(v *View) bool { return live(v) == 3 })
	})
}

func TestLeaveAloneIsQuick(t *testing.T) {
	simulate(t, func(w *simulation) {
		m := w.start("n0", 0, nil)
		began := time.Now()
		if err := m.Leave(10 * time.Second); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("leaving without other members took %v", took)
		}
	})
}

// The leaving node cannot reach one member. That member first considers it dead, and then learns of
// the leave from another.
func TestGoodbyeThroughAnotherMember(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(4)
		w.net.Link(func(from, to netip.AddrPort) bool {
			return !((from == at(3) && to == at(1)) || (from == at(1) && to == at(3)))
		})
		began := time.Now()
		if err := all[3].Leave(10 * time.Second); err == nil || !strings.Contains(err.Error(), "1 members") {
			t.Errorf("Leave() = %v without reaching n1, want an error about 1 member", err)
		}
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("leaving took %v", took)
		}
		await(t, all[0], time.Second, hasState("n3", Left))
		await(t, all[1], 2*time.Minute, hasState("n3", Left))
	})
}

// A node that leaves but reaches no member stops after the timeout.
func TestLeaveInTime(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		w.net.Link(func(from, to netip.AddrPort) bool { return false })
		began := time.Now()
		if err := all[2].Leave(time.Second); err == nil {
			t.Error("Leave() = nil although no member was notified, want an error")
		}
		if took := time.Since(began); took > 1100*time.Millisecond {
			t.Errorf("leaving took %v of a second", took)
		}
		await(t, all[0], time.Minute, hasState("n2", Dead))
	})
}

// Several nodes restart at once. One of them learns of another's next run, and then gets gossip
// that its last run has left. memberlist applies that to the next run, until that refutes it. So a
// run that memberlist reports as left need not have left.
func TestTheLastRunsGoodbyeIsNotTheNextOnes(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		listed := &memberlist.Node{Name: "n2", Addr: all[2].addr.Addr().AsSlice(), Port: all[2].addr.Port(), Meta: all[2].selfMeta(), State: memberlist.StateLeft}
		if err := (delegate{all[0]}).NotifyMerge([]*memberlist.Node{listed}); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		if got, _ := all[0].View().Get("n2"); got.State != Alive {
			t.Errorf("n2 is %v", got.State)
		}
	})
}

// A leave message may arrive after the member was declared dead. The member then counts as left.
// The leave of another run changes nothing.
func TestLateGoodbye(t *testing.T) {
	tab := newTable("me")
	tab.setLive("a", at(1), meta{startID: 7})
	tab.setGone("a")
	if tab.setEnded(endedRun{name: "a", startID: 6}) || tab.setEnded(endedRun{name: "b", startID: 7}) || tab.peers["a"].state != Dead {
		t.Error("the goodbye of another run or member was taken for this one")
	}
	if !tab.setEnded(endedRun{name: "a", startID: 7}) || tab.peers["a"].state != Left || len(tab.toRejoin(true)) != 0 {
		t.Error("the goodbye was ignored")
	}
	if tab.setEnded(endedRun{name: "a", startID: 7}) {
		t.Error("the same goodbye reports a change twice")
	}
	// an update that was sent before the goodbye
	tab.setLive("a", at(1), meta{startID: 7, Local: Local{RingID: 3}})
	if tab.peers["a"].state != Left {
		t.Error("an update of the same run undid the goodbye")
	}
	tab.setLive("a", at(1), meta{startID: 8})
	if tab.peers["a"].state != Alive {
		t.Error("the next run inherits the goodbye")
	}
}

func TestEncodeEndedRuns(t *testing.T) {
	var list []endedRun
	for i := range maxEndedRuns {
		list = append(list, endedRun{fmt.Sprintf("n%0*d", 63, i), uint64(i), i%2 == 1})
	}
	for _, n := range []int{0, 1, 2, maxEndedRuns} {
		b := encodeEndedRuns(list[:n])
		if len(b) > 7301 {
			t.Errorf("%d goodbyes take %d bytes", n, len(b))
		}
		got, err := decodeEndedRuns(b)
		if err != nil || !slices.Equal(got, list[:n]) {
			t.Errorf("%d goodbyes came back as %d, %v", n, len(got), err)
		}
	}
	b := encodeEndedRuns(list)
	if _, err := decodeEndedRuns(append(b, b[1:]...)); err == nil {
		t.Error("decodeEndedRuns accepted more than maxEndedRuns, want an error")
	}
}

func FuzzByes(f *testing.F) {
	f.Add(encodeEndedRuns([]endedRun{{"n0", 1, false}, {"n1", 2, true}}))
	f.Add([]byte{})
	f.Add([]byte{endedRunsVersion, 0, 0, 0, 0, 0, 0, 0, 0, 255})
	f.Add([]byte(strings.Repeat("\xff", 400)))
	f.Add([]byte("\x02" + strings.Repeat("\xff", 400))) // a name of 255 bytes, all present
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := decodeEndedRuns(b)
		if err != nil {
			return
		}
		if again := encodeEndedRuns(list); !slices.Equal(again, b) {
			t.Errorf("%x came back as %x", b, again)
		}
	})
}

// A leave message may arrive before this node has learned of the run, and is kept until then. That
// of an earlier run is ignored.
func TestGoodbyeOfAnUnknownRun(t *testing.T) {
	addr := netip.MustParseAddrPort("192.0.2.1:7072")
	tb := newTable("n0")
	tb.setEnded(endedRun{name: "n1", startID: 5})
	tb.setLive("n1", addr, meta{startID: 5})
	tb.setGone("n1")
	if s := tb.peers["n1"].state; s != Left {
		t.Errorf("after a goodbye that came first: %v, want left", s)
	}
	tb.setLive("n1", addr, meta{startID: 6})
	if s := tb.peers["n1"].state; s != Alive {
		t.Errorf("the next run: %v, want alive", s)
	}
	tb.setEnded(endedRun{name: "n1", startID: 5})
	if s := tb.peers["n1"].state; s != Alive {
		t.Errorf("after a goodbye of the run before: %v, want alive", s)
	}
	tb.setEnded(endedRun{name: "n1", startID: 7}) // run 7 is not known yet, and never will be
	tb.setLive("n1", addr, meta{startID: 8})
	if s := tb.peers["n1"].state; s != Alive {
		t.Errorf("the run after that: %v, want alive", s)
	}
	tb.setGone("n1")
	tb.setEnded(endedRun{name: "n1", startID: 9}) // run 9 began and ended unnoticed after run 8 died
	if p := tb.peers["n1"]; p.state != Left || p.meta.startID != 9 {
		t.Errorf("after the goodbye of an unnoticed run: %v, run %d, want left, run 9", p.state, p.meta.startID)
	}
	for i := range 10 * maxGone {
		tb.setEnded(endedRun{name: fmt.Sprint("x", i), startID: 1})
	}
	if len(tb.earlyLeaves) > maxGone {
		t.Errorf("%d goodbyes of unknown members are kept, want at most %d", len(tb.earlyLeaves), maxGone)
	}
}
