package server

import (
	"context"
	"encoding/json"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/transport/policy"
)

// These stored files are read only by a node with a network.

// withStoredNode starts a node on the files of a directory, alone on a simulated network. c.Data may have them already.
func withStoredNode(t *testing.T, directory string, c Config, test func(t *testing.T, s *Server)) {
	synctest.Test(t, func(t *testing.T) {
		const ip = "10.0.0.1"
		c.Name = "n0"
		c.Port = 7070
		c.Secret = []byte("a secret of these tests alone")
		if c.Data == "" {
			c.Data = unpackStored(t, directory)
		}
		c.Network, c.Bind, c.AdminBind = simnet.New(1).Host(ip), ip, ip
		time.Sleep(time.Until(storedAt[directory]))
		defer time.Sleep(time.Minute) // for the HTTP servers' idle goroutines
		s := start(t, c)
		defer s.Close()
		test(t, s)
	})
}

// callStored calls a node of withStoredNode, and decodes its response.
func callStored(t *testing.T, s *Server, method, url, body string, into any) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return s.c.Network.Dial(ctx, address) }
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if err := json.NewDecoder(response.Body).Decode(into); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s = %s, %v; want 200 with JSON", method, url, response.Status, err)
	}
}

var storedRosters = []string{"3430809e-roster", "bf2cc478-roster", "4bc29363-roster", "c3398d46-roster", "2fbc6eb8-roster", "1e7d7152-roster", "55cca6e4-roster"}

func TestRostersOfReleasesOpen(t *testing.T) {
	for _, directory := range storedRosters {
		t.Run(directory, func(t *testing.T) { testRosterIn(t, directory) })
	}
}

func TestClusterIDsOfReleasesOpen(t *testing.T) {
	for directory, want := range map[string]members.Identity{
		"bf2cc478-roster": {Cluster: 1798794867421338625, Node: 13040774757546950715},
		"4bc29363-roster": {Cluster: 1798891755245526017, Node: 13040774757546950715},
		"c3398d46-roster": {Cluster: 1798970661637053441, Node: 13040774757546950715},
		"2fbc6eb8-roster": {Cluster: 1799074840158002579, Node: 13040774757546950715},
		"1e7d7152-roster": {Cluster: 1799175518833662977, Node: 13040774757546950715},
		"55cca6e4-roster": {Cluster: 1799511752439421953, Node: 13040774757546950715},
	} {
		if got := side.IdentityOf(roster.Peek(unpackStored(t, directory), "n0")); got != want {
			t.Errorf("the identity in %s is %+v, want %+v", directory, got, want)
		}
	}
}

func testRosterIn(t *testing.T, directory string) {
	c := Config{Join: []string{"10.0.0.2"}, JoinWait: time.Second}
	if slices.Index(storedRosters, directory) >= slices.Index(storedRosters, "c3398d46-roster") {
		c.Join = []string{"127.0.0.1:7912"} // it is stored since then, and with another one the node would be a clone
	}
	withStoredNode(t, directory, c, func(t *testing.T, s *Server) {
		time.Sleep(10 * time.Second)
		var missing []string
		for _, m := range s.node.Stats().Missing {
			missing = append(missing, m.Name)
		}
		if want := []string{"n1", "n2"}; !slices.Equal(missing, want) {
			t.Errorf("the node misses the members %v, want %v", missing, want)
		}
	})
}

const storedBillingPolicy = `name: chat
tables: { customers: { url: "http://127.0.0.1:7930/customers.csv" } }
attributes:
  api_key: { header: X-Api-Key, secret: true }
  day: { table: customers, by: api_key, column: day }
key: [api_key]
rules:
  tokens: { limits: 1000/month fixed_window, renews_on: day, cost: { default: 100, answer: { header: X-Cost } } }
`

// The first customer spent 300 before their billing day changed from 15 to 20. The second has a running request.
func TestTablesTicketsAndBillingPeriodsOfReleasesOpen(t *testing.T) {
	for directory, ticket := range map[string]string{
		"3430809e-billing": "SxyESld_cg1FCqD6PBpvzaAqxW0Y9mECWEfVpQACbjA",
		"bf2cc478-billing": "kol2tuYAIvnGECte2Spys_H0mi0Y9ppq7sVHQAACbjA",
		"4bc29363-billing": "4b3ROUCKsXRqwSho0AX9INey9d0Y9vKJTkhriQACbjA",
		"c3398d46-billing": "E0HMHGzw4vqggQzUECPwHAI4YyIY9zmw5tmpXQACbjA",
		"2fbc6eb8-billing": "w2KRheYsnfpjOT53Yi1lLcTUVh4Y95kNCGUyLAACbjA",
		"1e7d7152-billing": "xflfxaRjwuXTipm_xlJ7bIRwL2AY9_SeDKJq1QACbjA",
		"55cca6e4-billing": "Hk5APqCbTJ7yiY7ZrmlS-z8QsMcY-SZrpaaXrwACbjA",
	} {
		t.Run(directory, func(t *testing.T) { testBillingIn(t, directory, ticket) })
	}
}

func testBillingIn(t *testing.T, directory, ticket string) {
	c := Config{Policies: []string{filepath.Join(t.TempDir(), "chat.yaml")}}
	if err := os.WriteFile(c.Policies[0], []byte(storedBillingPolicy), 0o600); err != nil {
		t.Fatal(err)
	}
	withStoredNode(t, directory, c, func(t *testing.T, s *Server) {
		for key, day := range map[string]uint8{"api_key=sk-live-1": 20, "api_key=sk-live-2": 7} {
			rows := policy.Callers(s.Policies(), key, bucket.Instant(time.Now().UnixMicro()))
			if len(rows) != 1 || len(rows[0].Own) != 1 || rows[0].Own[0].Limits[0].RenewsOn != day {
				t.Errorf("while the table's URL is away, %s has the limits %+v, want one that renews on day %d", key, rows, day)
			}
		}

		report := `{"reports":[{"ticket":"` + ticket + `","status":200,"headers":{"X-Cost":"42"}}]}`
		var ended struct{ Results []struct{ State string } }
		callStored(t, s, http.MethodPost, "http://10.0.0.1:7070/v1/end", report, &ended)
		const peek = `{"checks":[{"attributes":{"api_key":"sk-live-2"},"hits":0}]}`
		var peeked struct{ Decisions []struct{ Remaining int } }
		callStored(t, s, http.MethodPost, "http://10.0.0.1:7070/v1/check", peek, &peeked)
		if state, left := ended.Results[0].State, peeked.Decisions[0].Remaining; state != "ended" || left != 958 {
			t.Errorf("after its report, the running request is %s and %d hits remain, want it ended and 958", state, left)
		}

		time.Sleep(10 * time.Second)
		var usage struct {
			Complete bool
			Periods  []struct {
				From    time.Time
				Entries []struct{ Hits int }
			}
		}
		callStored(t, s, http.MethodGet, "http://10.0.0.1:7073/v1/usage?billing=current", "", &usage)
		hits := map[string]int{}
		for _, period := range usage.Periods {
			for _, e := range period.Entries {
				hits[period.From.Format(time.DateOnly)] += e.Hits
			}
		}
		secondBegins := "2026-12-07"
		if storedAt[directory].After(time.Date(2027, 1, 7, 0, 0, 0, 0, time.UTC)) {
			secondBegins = "2027-01-07"
		}
		if want := map[string]int{"2026-12-15": 300, secondBegins: 42}; !maps.Equal(hits, want) || !usage.Complete {
			t.Errorf("the hits by the start of their period are %v, complete=%t; want %v and no gap", hits, usage.Complete, want)
		}
	})
}

const storedColumnsPolicy = `name: api
tables: { customers: { url: "http://127.0.0.1:7930/subscriptions.csv" } }
attributes:
  customer: { header: X-Customer }
  subscription: { table: customers, by: customer, column: subscription }
key: [customer]
rules: { calls: { limits: 1000/month fixed_window } }
`

// One customer changed its subscription after three of five requests. A client let requests of the other pass uncounted.
func TestColumnsAndNarrowGapsOfReleasesOpen(t *testing.T) {
	for _, directory := range []string{"bf2cc478-columns", "4bc29363-columns", "c3398d46-columns", "2fbc6eb8-columns", "1e7d7152-columns", "55cca6e4-columns"} {
		t.Run(directory, func(t *testing.T) { testColumnsIn(t, directory) })
	}
}

func testColumnsIn(t *testing.T, directory string) {
	c := Config{Policies: []string{filepath.Join(t.TempDir(), "api.yaml")}}
	if err := os.WriteFile(c.Policies[0], []byte(storedColumnsPolicy), 0o600); err != nil {
		t.Fatal(err)
	}
	type part struct {
		Columns struct{ Subscription string }
		Hits    int
	}
	withStoredNode(t, directory, c, func(t *testing.T, s *Server) {
		time.Sleep(10 * time.Second)
		var usage struct {
			Periods []struct {
				Entries []struct {
					part
					Key      string
					Complete bool
					Parts    []part
				}
			}
		}
		callStored(t, s, http.MethodGet, "http://10.0.0.1:7073/v1/usage?billing=current&columns=subscription", "", &usage)
		hits, isComplete := map[string]int{}, map[string]bool{}
		for _, period := range usage.Periods {
			for _, row := range period.Entries {
				isComplete[row.Key] = row.Complete
				if len(row.Parts) == 0 {
					row.Parts = []part{row.part}
				}
				for _, p := range row.Parts {
					hits[p.Columns.Subscription] += p.Hits
				}
			}
		}
		if want := map[string]int{"old": 3, "new": 2, "only": 1}; !maps.Equal(hits, want) {
			t.Errorf("the hits by subscription are %v, want %v", hits, want)
		}
		if want := map[string]bool{"customer=acme": true, "customer=globex": false}; !maps.Equal(isComplete, want) {
			t.Errorf("the rows are complete: %v, want %v", isComplete, want)
		}
	})
}
