package fault

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRowIsJudgedByItsBounds(t *testing.T) {
	for _, x := range []struct {
		name string
		a    Account
		b    Bounds
		says string
	}{
		{"exact", Account{}, Bounds{}, ""},
		{"over", Account{Over: 3}, Bounds{Over: 2}, "3 over"},
		{"over within", Account{Over: 3, MaxOver: 3}, Bounds{Over: 3}, ""},
		{"over, by limits", Account{Over: 300, MaxOver: 1}, Bounds{OverLimits: 1}, ""},
		{"over, by limits, on one key", Account{Over: 11, MaxOver: 1.1}, Bounds{OverLimits: 1}, "1.10 times"},
		{"under on one key", Account{Under: 5, MaxUnder: 2}, Bounds{Under: 1}, "5 under"},
		{"under on many", Account{Under: 5, MaxUnder: 1}, Bounds{Under: 1}, ""},
		{"under on a leased key", Account{Under: 5, MaxUnderLeased: 2}, Bounds{Under: 1}, "5 under"},
		{"under within the leased hits", Account{Under: 5, MaxUnderLeased: 5}, Bounds{Under: 1, Leased: 4}, ""},
		{"failed", Account{Failed: 4}, Bounds{Failed: 3}, "4 failed"},
		{"failed, not judged", Account{Failed: 4}, Bounds{Unjudged: true}, ""},
		{"lost", Account{Lost: 4}, Bounds{}, ""},
		{"slow", Account{Slowest: 301 * time.Millisecond}, Bounds{Slowest: 300 * time.Millisecond}, "slowest 301ms"},
		{"slow, not judged", Account{Slowest: time.Second}, Bounds{}, ""},
	} {
		x.a.Checks = 1
		r := &Row{Account: x.a, Bounds: x.b}
		r.judge()
		if r.Wrong() != (x.says != "") || !strings.Contains(r.Verdict(), x.says) {
			t.Errorf("%s: Verdict() = %q, want the failure %q", x.name, r.Verdict(), x.says)
		}
	}
	r := &Row{}
	r.judge()
	if !r.Wrong() {
		t.Error("a row without checks passed, want a failure")
	}
}

func TestPrint(t *testing.T) {
	good := &Row{Scenario: "calm", Run: 1, Account: Account{Checks: 9, Admitted: 10, Due: 10, Slowest: 5 * time.Millisecond}}
	good.check(true, "ready after 1.0 s")
	bad := &Row{Scenario: "kill-load", Run: 2, Account: Account{Checks: 9, Admitted: 14, Due: 10, Over: 4,
		Examples: []string{"k0: 14"}}, Bounds: Bounds{Over: 3}, Stalls: 7}
	bad.judge()
	bad.check(false, "not ready")
	skipped := &Row{Scenario: "link", Run: 1, Skipped: "no root"}
	split := &Row{Scenario: "split", Run: 1, Account: Account{Checks: 9, Over: 7, MaxOver: 0.5}, Bounds: Bounds{OverLimits: 1}}
	var b bytes.Buffer
	if err := Print(&b, []*Row{good, bad, skipped, split}); err != nil {
		t.Fatal(err)
	}
	var lines []string
	for l := range strings.Lines(b.String()) {
		lines = append(lines, strings.Join(strings.Fields(l), " "))
	}
	for _, want := range []string{
		"calm 1 10 10 0 0 0 0 5 ms ready after 1.0 s ok",
		"kill-load 2 14 10 4 ≤ 3 0 0 0 0 ms FAILED",
		"link 1 – – – – – – – skipped: no root",
		"split 1 0 0 7, 0.5 × limit ≤ 1 0 0 0 0 ms ok",
		"kill-load, run 2: 4 over; not ready", "k0: 14", "nodes stalled 7 times; if the scenario pauses none, the machine was too busy",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("there is no %q in\n%s", want, b.String())
		}
	}
}

func TestCallersAreAsPatientAsNodes(t *testing.T) {
	for flags, want := range map[string]float64{"": 1, "--patience 3": 3, "--leases=false --patience=2.5": 2.5,
		"--patience 0.5": 1, "--patience": 1} {
		if got := (Options{Flags: strings.Fields(flags)}).scaled(time.Second).Seconds(); got != want {
			t.Errorf("%q: %v, want %v", flags, got, want)
		}
	}
}

func TestScenariosAreUniqueAndComplete(t *testing.T) {
	names := map[string]bool{}
	for _, s := range Scenarios() {
		if names[s.Name] || s.About == "" || s.Nodes < 1 || s.run == nil || s.Lasts.Full < s.Lasts.Quick || s.Lasts.Quick <= 0 {
			t.Errorf("scenario %+v: want a unique name, a description, nodes, steps and durations", s)
		}
		names[s.Name] = true
	}
}

// Planned membership changes must not lose leased hits.
func TestPlannedChangesLoseNoLeases(t *testing.T) {
	inOrder := []string{"calm", "join-leave", "rolling", "rolling-late", "rolling-nginx", "replace", "data", "upgrade",
		"rollback", "upgrade-rollback", "upgrade-data", "memory-join", "jobs-upgrade"}
	for _, s := range Scenarios() {
		nobodyGoes := slices.Contains(inOrder, s.Name) || (strings.HasPrefix(s.Name, "unreached-") && s.Name != "unreached-member")
		if b := s.bounds(); b.Under != 1 || (b.Leased == 0) != nobodyGoes {
			t.Errorf("%s: bounds() = %+v, want Under 1, and Leased 0 exactly if all changes are planned", s.Name, b)
		}
	}
}
