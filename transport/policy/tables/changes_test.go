package tables

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/bubble"
)

var (
	hourly   = strings.Replace(policyText, "30s", "1h", 1)
	otherURL = strings.Replace(hourly, "localhost/", "localhost/other/", 1)
)

func (n *node) reload(text string) {
	n.policy = parse(n.w, text)
	if err := n.Prepare(n.w.Context(), []*policy.Policy{n.policy}, false); err != nil {
		n.w.Fatal(err)
	}
	n.Activate([]*policy.Policy{n.policy}, false)
}

func wantProblem(t *testing.T, want string, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		if got := n.problem(); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s reports %q, want %q", n.name, got, want)
		}
	}
}

func TestNewURLKeepsTheRowsUntilItDelivers(t *testing.T) {
	for want, fault := range map[string]http.HandlerFunc{"from 100 to 4 rows": nil, "503": unavailable} {
		bubble.Test(t, func(t *testing.T) {
			w, disk := newWorld(t, customers(100)), new(memoryDisk)
			w.start(disk, "a")[0].leave()
			w.policy = otherURL
			w.set(customers(4), fault)
			fromDisk := w.start(disk, "a")[0]
			fromPeer := w.start(nil, "b")[0]
			w.policy = policyText
			reloaded := w.start(nil, "c")[0]
			reloaded.reload(otherURL)
			time.Sleep(5 * time.Second)
			wantRule(t, "secret-99", "pro", fromDisk, fromPeer, reloaded)
			wantProblem(t, want, fromDisk, fromPeer, reloaded)

			w.set(customers(4), nil)
			fromPeer.refresh(true)
			wantRule(t, "secret-99", "free", fromDisk, fromPeer, reloaded)
			wantProblem(t, "", fromDisk, fromPeer, reloaded)
		})
	}
}

func TestEachChangeOfURLIsFetched(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, customers(10))
		w.policy = hourly
		nodes := w.start(new(memoryDisk), "a")
		nodes = append(nodes, w.start(nil, "b")...)
		w.set(customers(11), nil)
		nodes[0].reload(otherURL)
		time.Sleep(time.Minute)
		wantRule(t, "secret-10", "pro", nodes[0])
		wantRule(t, "secret-10", "free", nodes[1])
		if requests, _ := w.counts(); requests != 2 {
			t.Errorf("nodes with different URLs sent %d requests, want 2", requests)
		}
		w.set(customers(12), nil)
		nodes[0].reload(hourly)
		time.Sleep(time.Second)
		wantRule(t, "secret-11", "pro", nodes...)

		w.set("", unavailable)
		if err := nodes[0].Prepare(t.Context(), []*policy.Policy{parse(t, otherURL)}, true); !strings.Contains(fmt.Sprint(err), "503") {
			t.Errorf("Prepare for a push with a broken URL = %v, want the source's error", err)
		}
	})
}

func TestFailedRefreshShowsAtAllNodes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t, customers(100))
		w.policy = hourly
		nodes := w.start(nil, "a", "b", "c")
		time.Sleep(time.Minute)
		w.set(customers(4), nil)
		nodes[1].refresh(false)
		time.Sleep(10 * time.Second)
		wantProblem(t, "from 100 to 4 rows", nodes...)
		w.set(customers(101), nil)
		time.Sleep(2 * time.Minute)
		wantProblem(t, "", nodes...)
		wantRule(t, "secret-100", "pro", nodes...)
	})
}

func TestShrinkOfPushedFiles(t *testing.T) {
	load := func(table string, changes ...string) []*policy.Policy {
		text := strings.Replace(policyText, `{ url: "http://localhost/customers?marker-of-a-url", refresh: 30s }`, "t.csv", 1)
		files := []policy.File{{Name: "api.yaml", Src: []byte(strings.NewReplacer(changes...).Replace(text))}, {Name: "t.csv", Src: []byte(table)}}
		policies, problems := policy.ParseAll(time.Now(), files)
		if problems.Err() {
			t.Fatal(problems)
		}
		return policies
	}
	for name, c := range map[string]struct {
		next     []*policy.Policy
		isShrink bool
	}{
		"renamed table":     {load(customers(4), "customers", "clients"), true},
		"renamed policy":    {load(customers(4), "name: api", "name: web"), true},
		"most values gone":  {load(strings.Replace(customers(100), ",pro", ",", 60)), true},
		"few values gone":   {load(strings.Replace(customers(100), ",pro", ",", 10)), false},
		"renamed and whole": {load(customers(100), "customers", "clients"), false},
		"another table":     {load("api_key,tier\nk,pro\n", "customers", "tiers", "plan", "tier"), false},
	} {
		if err := CheckShrink(load(customers(100)), c.next); errors.As(err, new(*ShrinkError)) != c.isShrink {
			t.Errorf("%s: CheckShrink = %v, want a shrink: %v", name, err, c.isShrink)
		}
	}
}

func TestLogHasNoCellOfATableWithSecrets(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log strings.Builder
		w := newWorld(t, "api_key,plan\npro,secret-1\n") // the columns are swapped
		k := NewKeeper(Config{Dial: w.dial, Log: slog.New(slog.NewTextHandler(&log, nil))})
		k.Activate([]*policy.Policy{parse(t, policyText)}, false)
		k.Start(nil, nil)
		k.Await(t.Context())
		k.Close()
		time.Sleep(time.Minute) // the source's handler ends
		if got := log.String(); !strings.Contains(got, "row 2, column plan") || strings.Contains(got, "secret-1") {
			t.Errorf("the log is %q, want the row without its cell", got)
		}
	})
}
