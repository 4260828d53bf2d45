package health

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

var start = time.Unix(1_800_000_000, 0)

// A watched is an account whose probe finds what the test says.
type watched struct {
	account *Account
	found   []Finding
	log     bytes.Buffer
}

func newWatched() *watched {
	w := new(watched)
	w.account = NewAccount(slog.New(slog.NewTextHandler(&w.log, nil)))
	w.account.Watch(func(time.Time) []Finding { return w.found })
	return w
}

func (w *watched) at(second int, found ...Finding) []Fault {
	w.found = found
	return w.account.Faults(start.Add(time.Duration(second) * time.Second))
}

func TestWhenAFindingIsOngoing(t *testing.T) {
	c := &Cause{Name: "test", Severity: Warning, After: 30 * time.Second, ClearsAfter: time.Minute}
	holds, nothing := c.Holds(""), c.Counted(0, "")
	total := func(n uint64) Finding { return c.Counted(n, "") }
	type step struct {
		second int
		found  Finding
		want   string
	}
	for name, steps := range map[string][]step{
		"a condition must last":         {{0, holds, "absent"}, {29, holds, "absent"}, {30, holds, "ongoing"}, {31, nothing, "absent"}},
		"a break restarts the wait":     {{0, holds, "absent"}, {20, nothing, "absent"}, {40, holds, "absent"}, {70, holds, "ongoing"}},
		"each kind waits by itself":     {{0, holds.Of("n1"), "absent"}, {30, holds.Of("n2"), "absent"}},
		"an event clears":               {{59, c.Happened(start, ""), "ongoing"}, {60, c.Happened(start, ""), "past"}},
		"one burst is over":             {{0, total(1), "past"}, {5, total(900), "past"}, {40, total(900), "past"}},
		"a total keeps rising":          {{0, total(1), "past"}, {30, total(2), "ongoing"}, {89, total(2), "ongoing"}, {90, total(2), "past"}},
		"distant bursts do not add up":  {{0, total(1), "past"}, {60, total(2), "past"}, {90, total(3), "ongoing"}},
		"a past cause is never ongoing": {{0, Takeover.Counted(1, ""), "past"}, {1, Takeover.Counted(2, ""), "past"}},
	} {
		w := newWatched()
		for _, s := range steps {
			got := "absent"
			for _, f := range w.at(s.second, s.found) {
				got = map[bool]string{true: "ongoing", false: "past"}[f.Now]
			}
			if got != s.want {
				t.Errorf("%s: at %d s the fault is %s, want %s", name, s.second, got, s.want)
			}
		}
	}
}

func TestTheLogHasTheBeginningRemindersAndTheEnd(t *testing.T) {
	w := newWatched()
	for second := 0; second <= 1200; second += 5 {
		w.at(second, Disk.Holds("first"), Disk.Holds("second"), Takeover.Counted(1, "over"))
	}
	w.at(1205)
	w.at(1210)
	for text, want := range map[string]int{"because=first": 3, "because=second": 3, "has ended": 1, "takeover": 0} {
		if got := strings.Count(w.log.String(), text); got != want {
			t.Errorf("after a fault of 20 minutes, the log has %q %d times, want %d:\n%s", text, got, want, &w.log)
		}
	}
}

func TestUrgentFaultsComeFirstAndOnlyOngoingOnesAdvise(t *testing.T) {
	got := newWatched().at(0, Undecided.Counted(3, "Late."), Disk.Holds("Full disk.").Of("usage").Times(4), Full.Counted(2, "Full table."))
	want := []Fault{
		{Cause: "full", Count: 2, Text: "Full table. " + Full.Advice, Now: true},
		{Cause: "disk", Kind: "usage", Count: 4, Text: "Full disk.", Now: true},
		{Cause: "undecided", Count: 3, Text: "Late."},
	}
	if !slices.Equal(got, want) {
		t.Errorf("Faults() = %+v, want %+v", got, want)
	}
}
