package status

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/proxy"
)

// A move in progress takes precedence over the last one. A sentence names only a few nodes.
func TestDescribeMove(t *testing.T) {
	now := time.Now()
	took := node.Move{From: map[string]int{"n0": 1}, At: now.Add(-3 * time.Minute)}
	for want, s := range map[string]node.Stats{
		"": {},
		"n9 took over 1 partition: 1 from n0, finishing 3 minutes ago.":                           {LastMove: took},
		"n9 is taking over 5 partitions: 3 from n1, 2 from n0.":                                   {LastMove: took, Counts: hold.Counts{HomeNotHeld: 5}, Incoming: map[string]int{"n0": 2, "n1": 3}},
		"n9 is taking over 4093 partitions.":                                                      {Counts: hold.Counts{HomeNotHeld: 4093}, Incoming: map[string]int{"": 4093}},
		"n9 is taking over 21 partitions: 6 from f, 5 from e, 4 from d, 3 from c, 3 from others.": {Counts: hold.Counts{HomeNotHeld: 21}, Incoming: map[string]int{"": 1, "b": 2, "c": 3, "d": 4, "e": 5, "f": 6}},
	} {
		if got := describeMove("n9", &s, now); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A healthy node reports no faults, and each kind of fault is reported once.
func TestFaultsSinceTheStart(t *testing.T) {
	if got := (&counters{Stats: &node.Stats{Opened: 4093, HeldBecause: map[string]uint64{"copied": 4093}, Restarted: 4093, Snapshot: &snapshot.Stats{Saves: 9}}, history: &usagehistory.Stats{Saves: 9}}).faults(); len(got) != 0 {
		t.Errorf("faults() of a healthy node = %+v; want none", got)
	}
	s := node.Stats{
		HeldBecause: map[string]uint64{"copied": 5, "began": 9, "handed": 9}, Resets: map[string]uint64{"crash": 1, "unknown": 2, "hash-key": 12}, Restarted: 3, Pauses: 1, PausedFor: 1500 * time.Millisecond,
		Table: table.Stats{Evicted: 4, Full: 5}, Snapshot: &snapshot.Stats{Failures: 6, Lost: 7},
	}
	s.Decisions[transport.ViaUnavailable] = [2]uint64{1, 2}
	s.Decisions[transport.ViaHolder] = [2]uint64{100, 100}
	got := (&counters{Stats: &s, history: &usagehistory.Stats{Failures: 8}, logDropped: 1, eventsLost: 10}).faults()
	want := []struct {
		cause string
		count uint64
		text  string
	}{
		{"reset", 3, "3 partitions restarted empty"}, {"hash-key", 12, "adopted its hash key"}, {"takeover", 2, "took over 2 partitions"}, {"pause", 1, "stalled 1 time, for 2 s"}, {"undecided", 3, "3 checks could not be decided"},
		{"forgotten", 4, "4 counters"}, {"full", 5, "5 checks found the counter table full"}, {"snapshot", 6, "6 snapshots"}, {"restore", 7, "7 partitions of the last snapshot"}, {"history", 8, "8 times"},
		{"notices", 10, "10 webhook events"}, {"log", 1, "dropped 1 line because"},
	}
	if len(got) != len(want) {
		t.Fatalf("faults() = %+v; want one of each kind", got)
	}
	for i, w := range want {
		if f := got[i]; f.Cause != w.cause || f.Count != w.count || !strings.Contains(f.Text, w.text) {
			t.Errorf("%+v, want %+v", f, w)
		}
	}
}

// The dashboard and `stint members` say which backends are down, why, and what that means.
func TestBackendFaults(t *testing.T) {
	up, down := proxy.BackendStats{Backend: "a:1", Up: true}, proxy.BackendStats{Backend: "unix:/b", Why: "no such file"}
	for _, c := range []struct {
		backends []proxy.BackendStats
		want     string
	}{
		{[]proxy.BackendStats{up, up}, ""},
		{[]proxy.BackendStats{up, down}, "The API has 1 backend down: unix:/b (no such file). Requests go to the remaining backends."},
		{[]proxy.BackendStats{down}, "The API has 1 backend down: unix:/b (no such file). No backend is up, so requests are still sent to these and may fail."},
		{[]proxy.BackendStats{up, down, down, down, down, down}, "The API has 5 backends down: unix:/b (no such file), unix:/b (no such file), unix:/b (no such file), unix:/b (no such file), and 1 more. Requests go to the remaining backends."},
	} {
		got := ""
		for _, f := range backendFaults(&proxy.Stats{Backends: c.backends}) {
			got += f.Text
			if !f.Now {
				t.Error("Fault.Now = false; want true")
			}
		}
		if got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
	if got := backendFaults(nil); got != nil {
		t.Errorf("backendFaults(nil) = %v; want nil", got)
	}
}
