package ledger

import (
	"context"
	"flag"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/testing/bubble"
)

// This file has what the random scenarios lack: direct checks, operators, and a restart during a cut.

var cutTime = flag.Duration("cut", 3*time.Minute, "how long the regions of TestRegionsCatchUp are cut off")

const regionPolicy = `name: api
attributes: { user: { header: X-User } }
rules:
  plan: { key: [user], limits: 100/1d }
`

// fields are those of a JSON object.
type fields = map[string]any

type decision struct {
	Allowed   bool
	Remaining int
}

// check sends a direct check with one limit.
func (w *world) check(index int, key, limit string, more fields) decision {
	w.t.Helper()
	check := fields{"key": key, "limits": []string{limit}}
	maps.Copy(check, more)
	var response struct{ Decisions []decision }
	w.call(w.nodes[index], 0, http.MethodPost, "/v1/check", fields{"checks": []fields{check}}, &response)
	return response.Decisions[0]
}

func (w *world) wantRemaining(what, key, limit string, want int) {
	w.t.Helper()
	for region := range w.regions {
		if got := w.check(region, key, limit, fields{"hits": 0}).Remaining; got != want {
			w.t.Errorf("%s: %s has %d of %s left in region %s, want %d", what, key, got, limit, regionNames[region], want)
		}
	}
}

func (w *world) operate(index int, method, route string, in, out any) {
	w.t.Helper()
	w.call(w.nodes[index], server.AdminOffset, method, route, in, out)
}

func TestRegionsFollowDirectChecks(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := startWorld(t, 2, 2, regionPolicy, http.NotFoundHandler(), "")
		defer w.stop()
		w.repeats.Store(true)
		const limit, requests, first, second = "1000/1h", "10/1h requests", 0, 2 // two nodes of one region
		reserve := func(key, limit string, hits int) {
			w.check(first, key, limit, fields{"reserve": true, "hits": hits, "id": "b"})
		}
		for _, step := range []struct {
			what      string
			node      int
			check     fields
			remaining int
		}{
			{"hits", first, fields{"hits": 10}, 990},
			{"an ID", first, fields{"hits": 5, "id": "a"}, 985},
			{"the same ID", second, fields{"hits": 5, "id": "a"}, 985},
			{"a denial", second, fields{"hits": 990}, 985},
			{"a higher cost", second, fields{"settle": true, "hits": 130, "id": "b"}, 855},
			{"the same settlement", first, fields{"settle": true, "hits": 130, "id": "b"}, 855},
			{"a refund", second, fields{"hits": -5}, 860},
			{"a reset", first, fields{"hits": -transport.MaxHits}, 1000},
		} {
			if step.what == "a higher cost" {
				reserve("k", limit, 100)
			}
			w.check(step.node, "k", limit, step.check)
			time.Sleep(2 * time.Second)
			w.wantRemaining(step.what, "k", limit, step.remaining)
		}
		// In one of the two orders, the refunding node sends before the other.
		for key, nodes := range map[string][2]int{"there": {first, second}, "back": {second, first}} {
			w.check(nodes[0], key, limit, fields{"hits": 400})
			w.check(nodes[1], key, limit, fields{"hits": -370})
			w.check(nodes[1], key, requests, fields{"hits": 7})
			time.Sleep(2 * time.Second)
			w.wantRemaining("a refund at once", key, limit, 970)
			w.wantRemaining("a limit on requests", key, requests, 9)
		}

		// A reservation that has left its window has nothing to return.
		reserve("long", "100/6s", 90)
		time.Sleep(7 * time.Second)
		w.check(1, "long", "100/6s", fields{"hits": 100})
		w.check(first, "long", "100/6s", fields{"settle": true, "hits": 1, "id": "b"})
		time.Sleep(2 * time.Second)
		w.wantRemaining("a settlement after its window", "long", "100/6s", 0)
	})
}

func TestRegionsNameAMemberWithOtherSettings(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := startWorld(t, 2, 2, regionPolicy, http.NotFoundHandler(), "")
		defer w.stop()
		w.config.Regions = nil
		w.restart(2)
		var members admin.Members
		w.operate(0, http.MethodGet, "/v1/members", nil, &members)
		if got, want := members.Regions.Differing, map[string]string{"n1": "no --regions"}; !maps.Equal(got, want) {
			t.Errorf("the members that differ are %q, want %q", got, want)
		}
	})
}

func TestRegionsCatchUp(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(12 * time.Hour)
		w := startWorld(t, 2, 1, regionPolicy, http.NotFoundHandler(), t.TempDir())
		defer w.stop()
		const eu, us, quota, rate, bucket = 0, 1, "1000/month fixed_window", "100/10s", "6/1m token_bucket"
		isBlocked := func(key string) bool { return !w.check(us, key, quota, fields{"hits": 0}).Allowed }
		w.operate(eu, http.MethodPut, "/v1/blocks", fields{"key": "user=before"}, nil)
		if !isBlocked("user=before") {
			t.Error("a block is not active in the other region when its command returns")
		}

		w.losesResponses.Store(true)
		w.check(eu, "k", quota, fields{"hits": 100})
		w.check(us, "forgiven", quota, fields{"hits": 5})
		time.Sleep(time.Second)
		w.isCut.Store(true)
		w.losesResponses.Store(false)
		w.check(eu, "k", quota, fields{"hits": 200})
		w.check(us, "k", quota, fields{"hits": 30})
		w.check(eu, "k", rate, fields{"hits": 100})
		w.check(eu, "login", quota, fields{"hits": -transport.MaxHits})
		w.check(us, "login", quota, fields{"hits": 5})
		w.check(eu, "forgiven", quota, fields{"hits": 500})
		w.check(us, "forgiven", quota, fields{"hits": 50})
		time.Sleep(10 * time.Second)

		var change admin.ChangeResult
		w.operate(eu, http.MethodPut, "/v1/blocks", fields{"key": "user=during"}, &change)
		if !slices.Equal(change.Missed, []string{"region us"}) {
			t.Errorf("a block during the cut has missed %q, want region us", change.Missed)
		}
		w.operate(eu, http.MethodPut, "/v1/reset", fields{"key": "forgiven", "limits": []string{quota}}, nil)
		w.check(eu, "forgiven", quota, fields{"hits": 3})
		pushed := admin.PolicyFile{Name: "api.yaml", Text: strings.Replace(regionPolicy, "name: api", "name: pushed", 1)}
		w.operate(eu, http.MethodPut, "/v1/policies", fields{"files": []admin.PolicyFile{pushed}}, nil)
		query := server.HistoryQuery{From: time.Now().Add(-time.Hour), To: time.Now()}
		if report := w.nodes[eu].History(context.Background(), &query); report.Complete || len(report.Gaps) != 1 || report.Gaps[0].Node != "us/*" {
			t.Errorf("a report during the cut is complete: %v, with the gaps %+v; want one for us/*", report.Complete, report.Gaps)
		}
		var here admin.History
		if w.operate(eu, http.MethodGet, "/v1/usage?regions=local", nil, &here); !here.Complete {
			t.Errorf("the report of one region has the gaps %+v, want none", here.Gaps)
		}
		var link struct{ URL string }
		w.operate(eu, http.MethodPut, "/v1/links", fields{"key": "user=a"}, &link)
		_, page := w.exchange(operatorIP, http.MethodGet, strings.Replace(link.URL, customerPages, w.nodes[eu].Addr(), 1), http.Header{}, nil)
		if !strings.Contains(string(page), "the region us are not included") {
			t.Errorf("the customer page during the cut does not name us:\n%s", page)
		}
		var members admin.Members
		w.operate(eu, http.MethodGet, "/v1/members", nil, &members)
		if r := members.Regions.Others[0]; r.State != admin.RegionUnreachable || r.LagMS < 10_000 || r.Queued == 0 {
			t.Errorf("the link is %+v, want it unreachable, 10 s behind and with a queue", r)
		}

		w.restart(eu)
		for range *cutTime / (10 * time.Second) {
			w.check(eu, "steady", bucket, nil)
			time.Sleep(10 * time.Second)
		}
		w.isCut.Store(false)
		time.Sleep(healTime)

		w.wantRemaining("a quota", "k", quota, 670)
		w.wantRemaining("a window that has ended", "k", rate, 100)
		w.wantRemaining("failures after a clear", "login", quota, 995)
		w.wantRemaining("a reset", "forgiven", quota, 997)
		if !isBlocked("user=during") || w.nodes[us].Policies()[0].Name != "pushed" {
			t.Errorf("after the cut: blocked: %v, policy %s; want the block and the push", isBlocked("user=during"), w.nodes[us].Policies()[0].Name)
		}
		time.Sleep(80 * time.Second)
		w.wantRemaining("a bucket that was used at its rate", "steady", bucket, 6)
		w.restart(us)
		w.wantRemaining("a restart after the reset", "forgiven", quota, 997)
	})
}

// Hits from before a reset must not arrive after it, also if they were on their way when the link was cut.
func TestRegionsForgetWhatWasReset(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		w := startWorld(t, 3, 1, regionPolicy, http.NotFoundHandler(), "")
		defer w.stop()
		const eu, us, quota = 0, 1, "100/month fixed_window"
		w.isCut.Store(true)
		w.check(us, "k", quota, fields{"hits": 10})
		time.Sleep(10 * time.Second)
		w.operate(eu, http.MethodPut, "/v1/reset", fields{"key": "k", "limits": []string{quota}}, nil)
		w.check(eu, "k", quota, fields{"hits": 7})
		// ap has the reset before us returns.
		w.isolated.Store(&regionNames[us])
		w.isCut.Store(false)
		time.Sleep(healTime)
		w.isolated.Store(nil)
		time.Sleep(healTime)
		w.wantRemaining("a reset during a cut", "k", quota, 93)
	})
}

func TestRegionsNameALostHistory(t *testing.T) {
	skipUnderRace(t)
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(12 * time.Hour)
		w := startWorld(t, 3, 2, regionPolicy, http.NotFoundHandler(), "")
		defer w.stop()
		const eu, us, otherUS = 0, 1, 4
		report := func(at int, since string) (r admin.History) {
			w.operate(at, http.MethodGet, "/v1/usage?since="+since, nil, &r)
			return r
		}
		w.check(us, "k", "9/1h", nil)
		for _, node := range []int{us, otherUS} {
			time.Sleep(healTime)
			w.restart(node)
		}
		if r := report(eu, "1h"); !r.Complete {
			t.Errorf("with a rolling restart of us, and ap idle, the gaps are %+v, want none", r.Gaps)
		}

		// us starts from nothing while it is cut off, so it takes itself for a new region.
		w.isCut.Store(true)
		w.nodes[otherUS].close()
		w.restart(us)
		w.restart(otherUS)
		w.isCut.Store(false)
		time.Sleep(3 * time.Minute)
		for _, at := range []int{eu, us} {
			r := report(at, "1h")
			if r.Complete || len(r.Gaps) != 1 || !strings.Contains(r.Gaps[0].Reason, "region us have lost") || r.Gaps[0].MissingRegion() != "" {
				t.Fatalf("a report in %s has the gaps %+v, want the lost history of us", regionNames[at], r.Gaps)
			}
		}
		if r := report(eu, "1m"); !r.Complete {
			t.Errorf("a report that begins after the loss has the gaps %+v, want none", r.Gaps)
		}
		w.operate(eu, http.MethodPut, "/v1/usage/gaps", fields{"key": report(eu, "1h").Gaps[0].ID}, nil)
		if r := report(us, "1h"); !r.Complete || len(r.Accepted) != 1 {
			t.Errorf("once it is accepted, the gaps are %+v and the accepted ones %+v", r.Gaps, r.Accepted)
		}
	})
}
