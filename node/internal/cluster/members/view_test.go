package members

import (
	"fmt"
	"testing"
)

func TestOldestDeparturesAreRemoved(t *testing.T) {
	tab := newTable("me")
	depart := func(name string, i int, goodbye bool) {
		tab.setLive(name, at(i), meta{startID: 1})
		if goodbye {
			tab.setEnded(endedRun{name: name, startID: 1})
		}
		tab.setGone(name)
		tab.setGone(name) // the second call changes nothing
	}
	for i := range maxDead + 5 {
		depart(fmt.Sprint("m", i), i, false)
	}
	for i := range maxGone + 5 {
		depart(fmt.Sprint("left", i), i, true)
	}
	for i := range 5 {
		if tab.peers[fmt.Sprint("m", i)] != nil || tab.peers[fmt.Sprint("left", i)] != nil {
			t.Errorf("m%d or left%d is remembered, and newer ones are not", i, i)
		}
	}
	if len(tab.peers) != maxDead+maxGone || tab.live != 0 {
		t.Errorf("%d are remembered, %d of them live", len(tab.peers), tab.live)
	}
	tab.setLive("m50", at(50), meta{startID: 2})
	if tab.live != 1 || len(tab.toRejoin(false)) != maxDead-1 || tab.memberAt(at(50)) != "m50" || tab.memberAt(at(51)) != "" {
		t.Errorf("after one came back: %d live, %d lost", tab.live, len(tab.toRejoin(false)))
	}
	tab.setEnded(endedRun{"m5", 1, true})
	depart("last", 0, true)
	if tab.peers["m5"] == nil || tab.peers["left6"] != nil {
		t.Error("a member that was just forgotten is removed before those that left long ago")
	}
}

func TestNextRunIsNotSuspect(t *testing.T) {
	tab := newTable("me")
	tab.setLive("a", at(1), meta{startID: 7})
	tab.setResponsive("a", false)
	tab.setLive("a", at(1), meta{startID: 7, Local: Local{RingID: 1}})
	if tab.peers["a"].state != Suspect {
		t.Error("after an update the member is no longer suspect")
	}
	tab.setLive("a", at(1), meta{startID: 8})
	if tab.peers["a"].state != Alive {
		t.Error("the next run is suspect from the start, want alive")
	}
}

func TestRefusalsAreLimited(t *testing.T) {
	tab := newTable("me")
	for i := range 100 {
		r := Refusal{Name: fmt.Sprint(i)}
		if !tab.addRefusal(r) || tab.addRefusal(r) {
			t.Fatal("want the first refusal to be new, and the same one again not")
		}
	}
	if len(tab.refusals) != maxRefused || tab.refusals[maxRefused-1].Name != "99" {
		t.Errorf("refusals kept: %v", tab.refusals)
	}
}
