package fault

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/load"
)

const ms = time.Millisecond

func TestOutagesExcuseChecks(t *testing.T) {
	l := &Load{outages: []outage{{to: 1, from: 100 * ms, till: 200 * ms}, {to: 2, from: 50 * ms, till: forever}}}
	for _, x := range []struct {
		node       uint8
		start, end time.Duration
		want       bool
	}{
		{1, 10 * ms, 90 * ms, false}, {1, 10 * ms, 110 * ms, true}, {1, 110 * ms, 120 * ms, true}, {1, 150 * ms, 300 * ms, true},
		{1, 200 * ms, 300 * ms, false}, {1, 50 * ms, 300 * ms, true}, {0, 110 * ms, 120 * ms, false}, {2, 10 * ms, time.Hour, true},
	} {
		if got := l.excused(Record{Node: x.node, Start: x.start, End: x.end}); got != x.want {
			t.Errorf("excused(%+v) = %v, want %v", x, got, x.want)
		}
	}
}

func TestSlowestExcludesOutages(t *testing.T) {
	keys := newKeys("k", 2, 5, 0)
	l := &Load{keys: keys, targets: []*target{{name: "n0"}, {name: "n1"}},
		outages: []outage{{to: 1, from: 0, till: forever}}, records: []Record{
			{Start: 0, End: 900 * ms, Node: 1, Reply: load.Denied}, {Start: 0, End: 300 * ms, Reply: load.Denied, Key: 1},
			{Start: 0, End: 200 * ms, Reply: load.Failed},
		}}
	if a := l.Account(keys); a.Slowest != 300*ms || a.Failed != 1 || a.Checks != 3 {
		t.Errorf("account = %+v, want 3 checks, 1 failed, slowest 300ms", a)
	}
	if a := l.Account(keys[:1]); a.Slowest != 200*ms || a.Due != few || a.Checks != 2 {
		t.Errorf("account of one key = %+v, want 2 checks, slowest 200ms", a)
	}
}

func TestCountsAtAGivenTime(t *testing.T) {
	keys := newKeys("k", 1, 5, 0)
	l := &Load{keys: keys}
	for i := range 14 { // one every 10 ms, each taking 15 ms
		l.records = append(l.records,
			Record{Start: time.Duration(i) * 10 * ms, End: time.Duration(i)*10*ms + 15*ms, Hits: 1, Reply: load.Admitted})
	}
	if got := l.OverAt(keys, 105*ms); got != 0 {
		t.Errorf("OverAt() after 10 responses = %d, want 0", got)
	}
	if got := l.OverAt(keys, 125*ms); got != 2 {
		t.Errorf("OverAt() after 12 responses = %d, want 2", got)
	}
	if _, got := l.MissedBy(keys, 55*ms); got != few-5 {
		t.Errorf("MissedBy() after 5 responses = %d under, want %d", got, few-5)
	}
	if _, got := l.MissedBy(keys, forever); got != 0 {
		t.Errorf("MissedBy() at the end = %d under, want 0", got)
	}
	if got := l.OverAt(keys, forever); got != 4 {
		t.Errorf("OverAt() at the end = %d, want 4", got)
	}
	if got := l.InFlight(52*ms, 61*ms); got != 3 { // since 40, 50 and 60
		t.Errorf("InFlight() = %d, want 3", got)
	}
	// The checks that overlap the period from 50 to 100 ms.
	if got := l.AdmittedOn(map[int]bool{0: true}, 50*ms, 100*ms); got != 7 {
		t.Errorf("AdmittedOn() = %d, want 7", got)
	}
	if got := l.AdmittedOn(map[int]bool{1: true}, 0, forever); got != 0 {
		t.Errorf("AdmittedOn(another key) = %d, want 0", got)
	}
}

func TestSpanOfTheLastHits(t *testing.T) {
	l := &Load{records: []Record{
		{Start: 80 * ms, End: 100 * ms, Hits: 1, Reply: load.Admitted},
		{Start: 10 * ms, End: 30 * ms, Hits: 1, Reply: load.Admitted},
		{Start: 40 * ms, End: 60 * ms, Hits: 2, Reply: load.Admitted},
		{Start: 90 * ms, End: 96 * ms, Hits: 1, Reply: load.Denied},
		{Start: 90 * ms, End: 96 * ms, Hits: 1, Reply: load.Admitted, Key: 1},
		{Start: 95 * ms, End: 350 * ms, Hits: 1, Reply: load.Admitted}, // decided after the moment
	}}
	for n, want := range []time.Duration{0, 10 * ms, 50 * ms, 50 * ms, 80 * ms, 80 * ms} {
		if got := l.SpanOfLast(uint64(n), map[int]bool{0: true}, 100*ms); got != want {
			t.Errorf("SpanOfLast(%d) = %v, want %v", n, got, want)
		}
	}
}
