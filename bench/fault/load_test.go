package fault

import (
	"strings"
	"testing"
	"time"
)

func TestACalmClusterIsExact(t *testing.T) {
	f := newFake(t, 3)
	l, keys := f.run(t, 4)
	a := finish(t, l, keys)
	if a.Over != 0 || a.Under != 0 || a.Failed != 0 || a.Lost != 0 || a.Admitted != a.Due || a.Due != 5*(10+30+5000+70000) {
		t.Errorf("account = %+v, want exactly the due hits and no failures", a)
	}
	if a.Slowest <= 0 || a.Checks < uint64(f.after) {
		t.Errorf("account = %+v, want a slowest check and at least %d checks", a, f.after)
	}
}

func TestLostHitsAreOver(t *testing.T) {
	f := newFake(t, 3)
	l, keys := f.run(t, 4)
	f.spent[keys[0].Name] = 0 // of ten, which all were spent
	f.spent[keys[3].Name] -= 2
	a := finish(t, l, keys)
	if a.Over != few+2 || a.Under != 0 || a.MaxOver != 1 || a.Admitted != a.Due+few+2 {
		t.Errorf("account = %+v, want %d over and none under", a, few+2)
	}
	if !strings.Contains(a.Examples[0], "k0, 10/1h: 20 admitted") {
		t.Errorf("examples = %q, want k0 with 20 admitted first", a.Examples)
	}
}

func TestDoubledHitsAreUnder(t *testing.T) {
	f := newFake(t, 2)
	l, keys := f.run(t, 4)
	f.spent[keys[2].Name] += 2
	f.spent[keys[6].Name]++
	if a := finish(t, l, keys); a.Over != 0 || a.Under != 3 || max(a.MaxUnder, a.MaxUnderLeased) != 2 {
		t.Errorf("account = %+v, want 3 under, at most 2 on one key, and none over", a)
	}
}

func TestNodesThatEachCountAreOver(t *testing.T) {
	f := newFake(t, 2)
	l, keys := f.run(t, 4)
	other := newFake(t, 1)
	l.Up("n2", other.addr(0))
	// Not quite all, because Finish sends a bounded number of checks.
	if a := finish(t, l, keys); a.Over < a.Due*9/10 || a.Over > a.Due || a.Under != 0 || a.MaxOver != 1 {
		t.Errorf("account = %+v, want over to be 90%% to 100%% of due", a)
	}
}

func TestUndecidedIsFailedAndNeverAdmitted(t *testing.T) {
	for via, words := range map[string]string{"unavailable": "answered unavailable for k3", "full": "answered full for k3",
		"": "EOF for k3"} {
		f := newFake(t, 2)
		n := 0
		f.wrong = func(_ int, key string) string {
			if key == "k3" && n < 5 {
				n++
				return via
			}
			return "holder"
		}
		l, keys := f.run(t, 4)
		a := finish(t, l, keys)
		if a.Failed != 5 || a.Lost != 0 || a.Over != 0 || a.Under != 0 || a.Admitted != a.Due {
			t.Errorf("via %q: account = %+v, want 5 failed and exact counts", via, a)
		}
		if len(a.Examples) < 2 || !strings.Contains(a.Examples[0], words) {
			t.Errorf("via %q: examples = %q, want the first to contain %q", via, a.Examples, words)
		}
	}
}

// Checks are not retried, so a hit without a response may or may not have been counted.
func TestHitsWithoutResponseExcuseUnder(t *testing.T) {
	f := newFake(t, 2)
	n := 0
	f.wrong = func(_ int, key string) string {
		if key == "k2" && n < 3 {
			n++
			f.spent[key]++
			return ""
		}
		return "holder"
	}
	l, keys := f.run(t, 4)
	if a := finish(t, l, keys); a.Failed != 3 || a.Under != 0 || a.Over != 0 || a.Admitted != a.Due-3 {
		t.Errorf("account = %+v, want 3 failed, 3 fewer admitted than due, and none under", a)
	}
}

func TestChecksInFlightToADeadNodeAreLost(t *testing.T) {
	const callers = 4
	f := newFake(t, 2)
	asked, goOn := make(chan struct{}, 100), make(chan struct{})
	f.wrong = func(node int, _ string) string {
		if node == 1 && f.checks > 100 {
			asked <- struct{}{}
			f.mu.Unlock() // the other node goes on
			<-goOn
			f.mu.Lock()
			return ""
		}
		return "holder"
	}
	l := NewLoad(callers, 0)
	defer l.Close()
	l.Up("n0", f.addr(0))
	l.Up("n1", f.addr(1))
	keys := l.NewKeys("k", 20, 30)
	l.Use(keys)
	l.Resume()
	// Wait for all callers. One that has chosen the node, but not yet sent, would be neither in
	// flight nor stopped.
	for range callers {
		<-asked
	}
	l.Lose("n1")
	close(goOn)
	<-f.ready
	l.Pause()
	at := l.outages[0].from
	a := finish(t, l, keys)
	if a.Lost != callers || a.Failed != 0 || a.Over != 0 || a.Under != 0 {
		t.Errorf("account = %+v, want %d lost, and none failed, over or under", a, callers)
	}
	if n := l.InFlight(at, at); n != callers {
		t.Errorf("InFlight() = %d, want %d", n, callers)
	}
	late := 0
	for _, r := range l.records {
		if r.Node == 1 && r.Start > at {
			late++
		}
	}
	if late > 0 {
		t.Errorf("%d checks were sent to a node that was lost", late)
	}
}

func TestStartingNodeIsExcused(t *testing.T) {
	f := newFake(t, 2)
	f.wrong = func(node int, _ string) string {
		if node == 1 && f.checks < 50 {
			return "unavailable"
		}
		return "holder"
	}
	l := NewLoad(4, 0)
	defer l.Close()
	l.Up("n0", f.addr(0))
	l.Up("n1", f.addr(1))
	l.Excuse("n1", 0, time.Hour)
	keys := l.NewKeys("k", 20, 30)
	l.Use(keys)
	l.Resume()
	<-f.ready
	l.Pause()
	if a := finish(t, l, keys); a.Lost == 0 || a.Lost > 50 || a.Failed != 0 || a.Admitted != a.Due {
		t.Errorf("account = %+v, want 1 to 50 lost and none failed", a)
	}
}

func TestANodeThatLeavesIsNotExcused(t *testing.T) {
	f := newFake(t, 2)
	f.wrong = func(node int, _ string) string {
		if node == 1 && f.checks == 200 {
			return ""
		}
		return "holder"
	}
	l, keys := f.run(t, 4)
	l.Avoid("n1")
	asked := len(l.records)
	a := finish(t, l, keys)
	if f.checks < 200 || a.Lost != 0 || a.Failed > 1 {
		t.Errorf("account = %+v after %d checks, want none lost and at most 1 failed after 200", a, f.checks)
	}
	for _, r := range l.records[asked:] {
		if r.Node == 1 {
			t.Fatal("the avoided node got a check")
		}
	}
}

func TestRestartedNodeGetsNewConnections(t *testing.T) {
	f := newFake(t, 2)
	l, keys := f.run(t, 4)
	l.Lose("n1")
	f.nodes[1].CloseClientConnections()
	l.Up("n1", f.addr(1))
	before := len(l.records)
	f.ready, f.after = make(chan struct{}), f.checks+300
	l.Resume()
	<-f.ready
	l.Pause()
	asked := 0
	for _, r := range l.records {
		if r.Node == 2 { // since it is up again
			asked++
		}
	}
	if a := l.Account(keys); a.Failed != 0 || a.Lost != 0 || asked < 100 || len(l.records) <= before {
		t.Errorf("the restarted node got %d checks, account = %+v; want at least 100, and none failed or lost", asked, a)
	}
}
