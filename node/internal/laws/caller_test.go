package laws

// One caller has one counter and one row, wherever its key came from and however it is shown.
//
// The law compares a caller that always arrives in one way with one that changes ways at random: as a value or as its
// hash under a limit in code, and through a shared rule or a direct check. Both get the same decisions, and each view
// has the same figures for both, through commands and restarts.
//
// These are its exceptions:
//
//   - A wildcard matches only the requests that have the value itself.
//   - A value that has only arrived as its hash is shown so.

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
	"github.com/stint-limiter/stint/transport/policy"
)

// A callerCase has the ways in which a caller can arrive.
type callerCase struct {
	limit string
	// ways returns a check for each way. The first has the key that reports show.
	ways func(value string) []map[string]any
	// named returns the key that an operator types, and shown the one that reports have.
	named, shown func(value string) string
	policy       string // for commands
}

func inCode(limit string) callerCase {
	named := func(value string) string { return string(codelimit.ValueKey(value)) }
	check := func(key []byte) map[string]any {
		return map[string]any{"key": string(caller.AppendOfRule(nil, "code", "api", key)), "limits": []string{limit}}
	}
	return callerCase{limit: limit, named: named, shown: named, policy: "code", ways: func(value string) []map[string]any {
		return []map[string]any{check(codelimit.ValueKey(value)), check(codelimit.SecretKey(value))}
	}}
}

func inSharedRule(limit string, hashKey []byte) callerCase {
	named := func(value string) string { return string(caller.AppendValue([]byte("api_key="), []byte(value), false)) }
	shown := func(value string) string { return "api_key=" + policy.HashSecret(hashKey, []byte(value)) }
	return callerCase{limit: limit, named: named, shown: shown, policy: "shop", ways: func(value string) []map[string]any {
		return []map[string]any{
			{"attributes": map[string]string{"method": "GET", "path": "/", "api_key": value}},
			{"key": named(value), "limits": []string{limit}},
			{"key": shown(value), "limits": []string{limit}},
		}
	}}
}

func TestOneCallerHasOneCounterAndOneRow(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		synctest.Test(t, func(t *testing.T) {
			s := &shop{node: newNode(t)}
			s.config.HashKey = pick(g, nil, []byte("a hash key of these tests alone!"))
			limit := g.rate(pick(g, "1h", "month"), 6).String()
			c := pick(g, inCode(limit), inSharedRule(limit, s.config.HashKey))
			restart := func() { s.restartWithSharedRule(limit) }
			restart()
			defer time.Sleep(2 * time.Minute) // for idle connections and memberlist's last probes
			defer s.stop()

			form := pick(g, "4%d", "Ann Lee %d", "org:%d", "sk_live_%d")
			steady, changing := fmt.Sprintf(form, 1), fmt.Sprintf(form, 2)
			for step := range 24 {
				way := c.ways(changing)[0]
				if step > 0 {
					way = pick(g, c.ways(changing)...)
				}
				if want, got := s.decide(c.ways(steady)[0]), s.decide(way); got != want {
					t.Fatalf("step %d: %v gets %+v, want %+v", step, way, got, want)
				}
				switch g.IntN(16) {
				case 0:
					restart()
				case 1:
					for _, value := range []string{steady, changing} {
						s.order("PUT /v1/reset", adminapi.ChangeRequest{Key: c.named(value), Policy: c.policy})
					}
				case 2:
					for _, value := range []string{steady, changing} {
						s.order("PUT /v1/blocks", adminapi.ChangeRequest{Key: c.named(value), ForMS: 10_000})
					}
				case 3:
					time.Sleep(20 * time.Second)
				}
			}
			s.compareViews(c, steady, changing)
		})
	})
}

func (s *shop) restartWithSharedRule(limit string) {
	s.stop()
	s.config.Policies = []string{filepath.Join(s.TempDir(), "shop.yaml")}
	text := "name: shop\nattributes: { api_key: { header: X-Api-Key } }\nrules: { api: { key: [api_key], shared: true, limits: " + limit + " } }\n"
	err := os.WriteFile(s.config.Policies[0], []byte(text), 0o600)
	if err == nil {
		s.Server, err = server.Start(s.config)
	}
	if err == nil {
		err = s.WaitReady(s.Context())
	}
	if err != nil {
		s.Fatal(err)
	}
}

type verdict struct {
	Allowed   bool
	Remaining int
}

func (s *shop) decide(check map[string]any) verdict {
	var response struct{ Decisions []verdict }
	if !s.call(server.DefaultPort, "POST /v1/check", map[string]any{"checks": []any{check}}, &response) {
		s.Fatalf("%v is rejected", check)
	}
	return response.Decisions[0]
}

type usageRow struct {
	Key             string
	Allowed, Denied int
}

// byKey adds up the rows of all rules.
func byKey(rows []usageRow) map[string][2]int {
	sums := map[string][2]int{}
	for _, row := range rows {
		sums[row.Key] = [2]int{sums[row.Key][0] + row.Allowed, sums[row.Key][1] + row.Denied}
	}
	return sums
}

func (s *shop) history(query string) (rows []usageRow) {
	var report struct {
		Periods []struct{ Entries []usageRow }
	}
	if !s.admin("GET /v1/usage?since=1h"+query, nil, &report) {
		s.Fatalf("the report with %q is refused", query)
	}
	for _, period := range report.Periods {
		rows = append(rows, period.Entries...)
	}
	return rows
}

func (s *shop) compareViews(c callerCase, steady, changing string) {
	for _, way := range c.ways(changing) { // for the view of the last minute
		s.decide(c.ways(steady)[0])
		s.decide(way)
	}
	var top struct{ Entries []usageRow }
	s.admin("GET /v1/top", nil, &top)
	ofKey := func(value string) []usageRow { return s.history("&key=" + url.QueryEscape(c.named(value))) }
	for view, rows := range map[string][]usageRow{
		"top": top.Entries, "usage": s.history(""), "usage of a key": slices.Concat(ofKey(steady), ofKey(changing)),
	} {
		got := byKey(rows)
		counts := got[c.shown(steady)]
		if want := map[string][2]int{c.shown(steady): counts, c.shown(changing): counts}; !maps.Equal(got, want) {
			s.Errorf("%s has %v, want %v", view, got, want)
		}
	}
	explain := func(value string) string {
		var response struct {
			Limits []struct {
				Key, Rule string
				Spent     int
			}
		}
		s.admin("GET /v1/explain?key="+url.QueryEscape(c.named(value)), nil, &response)
		text := strings.ReplaceAll(fmt.Sprint(response.Limits), c.named(value), "NAMED")
		return strings.ReplaceAll(text, c.shown(value), "SHOWN")
	}
	if got, want := explain(changing), explain(steady); got != want {
		s.Errorf("explain has %s, want %s", got, want)
	}
}
