package hold

import (
	"testing"
	"time"
)

// Heartbeats carry sums of holdHash, so all releases must compute the same values.
func TestHoldHashIsStable(t *testing.T) {
	if got, want := holdHash(4092, 301), uint64(0xaf668a44991f2611); got != want {
		t.Errorf("holdHash(4092, 301) = %#x, want %#x", got, want)
	}
}

// A member corrects an outdated hold with the replica that it knows, which may be outdated too.
func TestOnlyTheHolderChangesTheReplicaThatItHasAnnounced(t *testing.T) {
	m := New(Config{Name: "a", StartID: 1, Partitions: 1, Timers: Patience(1)})
	// Two nodes that start at the same instant may have the same start ID.
	members := []Peer{{Name: "b", StartID: 2, Serving: true}, {Name: "c", StartID: 2, Serving: true}, {Name: "d", StartID: 4, Serving: true}}
	b, c := members[0], members[1]
	m.Step(time.Hour, ViewChanged{Home: func(int) string { return "b" }, MayHold: true, Members: members})
	for _, step := range []struct {
		from            Peer
		epoch           uint64
		announced, want string
	}{
		{c, 4, "c", "c"},
		{b, 4, "a", "a"},
		{c, 4, "c", "a"},
		{b, 4, "d", "d"},
		{c, 6, "c", "c"},
	} {
		info := &HolderInfo{Hold: Hold{step.epoch, b.StartID, b.Name}, Replica: step.announced}
		m.Step(time.Hour, &Received{From: step.from.Name, StartID: step.from.StartID, Message: info})
		if got := m.partitions[0].replica; got != step.want {
			t.Errorf("after %+v from %s, the replica is %q, want %q", info, step.from.Name, got, step.want)
		}
	}
}
