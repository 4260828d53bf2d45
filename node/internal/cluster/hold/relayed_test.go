package hold

import (
	"testing"
	"time"
)

func TestRelayedMessageIsNoContact(t *testing.T) {
	const now = time.Hour
	m := New(Config{Name: "a", StartID: 1, Partitions: 3, Timers: Patience(1)})
	m.Step(now, ViewChanged{Home: func(int) string { return "b" }, MayHold: true, Members: []Peer{{Name: "b", StartID: 5, Serving: true}}})
	relay := func(from string, startID uint64, msg Message) {
		m.Step(now, &Received{From: from, StartID: startID, Message: msg, Relayed: true})
	}

	for _, unknown := range []Hold{{3, 4, "b"}, {3, 6, "b"}, {3, 7, "c"}} {
		relay(unknown.Holder, unknown.StartID, &HolderInfo{Hold: unknown})
		if h, _ := m.Hold(0); h.Known() {
			t.Errorf("after a relayed message from the unknown run %v: hold %v, want none", unknown, h)
		}
	}

	want := Hold{3, 5, "b"}
	relay("b", 5, &HolderInfo{Hold: want})
	relay("b", 5, &Heartbeat{Cadence: CadenceSlow})
	if h, _ := m.Hold(0); h != want {
		t.Errorf("after a relayed announcement: hold %v, want %v", h, want)
	}
	if b := m.peers.byName["b"]; b.heardAt != 0 || b.cadence != CadenceBusy || b.StartID != 5 || len(m.peers.byName) != 1 {
		t.Errorf("relayed messages have changed what the machine knows of its %d peers: %+v", len(m.peers.byName), b)
	}
}
