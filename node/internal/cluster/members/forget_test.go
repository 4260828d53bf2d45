package members

import (
	"net/netip"
	"testing"
	"time"
)

func TestForget(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(4)
		for _, name := range []string{"n3", "n0", "n9"} {
			if all[0].Forget(name) {
				t.Errorf("Forget(%s) = true for a live or unknown member, want false", name)
			}
		}
		all[3].Close()
		for _, m := range all[:3] {
			await(t, m, time.Minute, hasState("n3", Dead))
		}
		before := all[1].View()
		if !all[0].Forget("n3") || all[0].Forget("n3") {
			t.Error("want the first Forget to report a change, and the second none")
		}
		await(t, all[0], time.Second, hasState("n3", Forgotten))
		for _, m := range all[1:3] {
			await(t, m, 2*time.Minute, hasState("n3", Forgotten)) // the next state exchange says so
		}
		for _, m := range all[:3] {
			if lost := m.table.toRejoin(true); len(lost) != 2 {
				t.Errorf("%v would be called, want the two others", lost)
			}
			if lost := m.table.toRejoin(false); len(lost) != 0 {
				t.Errorf("%v is called though n3 is forgotten", lost)
			}
		}
		if got := changed(before, all[1].View()); got != "n3" {
			t.Errorf("n1 sees changes of %q, want of n3 alone", got)
		}
		// The next run of n3 is a normal member, and can leave.
		again := w.start("n3", 3, nil, 0)
		// if gossip misses n2, the next state exchange tells it
		await(t, all[2], time.Minute, hasState("n3", Alive))
		if err := again.Leave(time.Second); err != nil {
			t.Error(err)
		}
		await(t, all[0], time.Second, hasState("n3", Left))
		if all[0].Forget("n3") {
			t.Error("Forget() = true for a member that left, want false")
		}
	})
}

// An operator may remove a member that is only on the other side of a network partition. Afterwards
// it comes back with the same start ID, because its side still tries to rejoin this one.
func TestForgottenMemberComesBack(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(4)
		apart := func(a netip.AddrPort) bool { return a == at(3) }
		w.net.Link(func(from, to netip.AddrPort) bool { return apart(from) == apart(to) })
		for _, m := range all[:3] {
			await(t, m, time.Minute, hasState("n3", Dead))
		}
		if !all[0].Forget("n3") {
			t.Error("Forget() = false for a dead member, want true")
		}
		time.Sleep(time.Minute) // longer than memberlist remembers
		w.net.Link(nil)
		for _, m := range all {
			await(t, m, 15*time.Second, func(v *View) bool { return live(v) == 4 })
		}
		time.Sleep(2 * time.Minute)
		for _, m := range all {
			if v := m.View(); live(v) != 4 {
				t.Errorf("%s sees %v some time after", v.Self, v.Members)
			}
		}
	})
}

func TestForgetOnlyADeadRun(t *testing.T) {
	tab := newTable("me")
	tab.setLive("a", at(1), meta{startID: 7})
	if tab.setEnded(endedRun{"a", 7, true}) || tab.setEnded(endedRun{"b", 7, true}) {
		t.Error("a live or unknown member was forgotten")
	}
	tab.setGone("a")
	if tab.setEnded(endedRun{"a", 6, true}) || tab.setEnded(endedRun{"a", 8, true}) {
		t.Error("another run was forgotten")
	}
	if !tab.setEnded(endedRun{"a", 7, true}) || tab.setEnded(endedRun{"a", 7, true}) {
		t.Error("want the first call to report a change, and the second none")
	}
	if got := tab.endedRuns(); len(got) != 1 || got[0] != (endedRun{"a", 7, true}) {
		t.Errorf("the others are told %v", got)
	}
	if !tab.setEnded(endedRun{"a", 7, false}) || tab.peers["a"].state != Left {
		t.Error("a late leave message was ignored, want it to change the state")
	}
}
