package main

import "testing"

// A node that has left cannot be queried, but only it knew how long its partitions were frozen.
func TestTotalsHaveNodesThatHaveEnded(t *testing.T) {
	h := &handoff{seen: map[string]map[string]float64{
		"gone": {`stint_partitions_opened_total{why="handed"}`: 3, "stint_handoff_seconds_total": 0.5,
			"stint_longest_freeze_seconds": 0.25, "stint_lines_sent_total": 70},
		"here": {`stint_partitions_opened_total{why="handed"}`: 2, "stint_longest_freeze_seconds": 0.125},
	}}
	h.poll(t.Context())
	if got, want := h.totals(), (totals{5, 0.5, 0.25, 70}); got != want {
		t.Errorf("%v, want %v", got, want)
	}
}
