//go:build e2e

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/sweep"
)

// The applications in Python and JavaScript take long to start, and other tests run them.
func TestEveryWorkOfTheSweepSucceeds(t *testing.T) {
	binary, err := proc.BuildShared(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const withoutFrameworks = "^(stint|GET|SIG|start|the|a.(direct|policy|check)|a.request.(at|through))"
	file := filepath.Join(t.TempDir(), "sweep.json")
	bench(t, "sweep --grow body-bytes --rounds 1 --turn 100ms --only "+withoutFrameworks+" --json "+file+" --stint "+binary)
	saved, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var rows []sweep.Row
	if err := json.Unmarshal(saved, &rows); err != nil {
		t.Fatal(err)
	}
	const frameworksAndPython = 7
	if want := len(sweep.Works()) - frameworksAndPython; len(rows) != want {
		t.Errorf("the sweep has %d rows, want %d", len(rows), want)
	}
	for i, row := range rows {
		if row.Failure != "" {
			t.Errorf("%s failed: %s", row.Work, row.Failure)
		}
		if i > 0 && rows[i-1].Failure == "" && row.Gap() > rows[i-1].Gap() {
			t.Errorf("%s has a larger gap than %s, but comes after it", row.Work, rows[i-1].Work)
		}
	}
}
