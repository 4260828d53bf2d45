package laws

// Nobody spends what is another's, and one request spends no more than a readable one could.
//
//   - Customers get the same responses and the same bills, whatever a stranger sends in their names.
//   - A stranger gets no more requests with forged headers than without them.
//   - A stranger gets no more guesses at one password than the limit, from whichever addresses and accounts.
//   - A request whose cost or plan is absent, doubled or unreadable spends no more than some readable one, and has no
//     higher limit. If it is refused, it spends nothing.
//
// The policy asks for each exception:
//
//   - Callers share a counter under `key: everyone`, behind one address, and under a key such as email=?.
//   - Anybody can name a key that clients write, such as a query parameter or the e-mail address of a login.
//   - The logins of untrusted clients share the counter of an account, as in customer=?,email=ann.
//   - Under `count_denied`, a refused request counts as any denied one does.
//   - Without `trusted_proxies`, keys accept the headers of a peer on a private network, which may be the gateway.

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

const (
	gatewayPeer  = "10.0.0.1"
	strangersKey = "key-of-the-stranger"
	// The customers' IDs are numbers above every limit, so that one which is taken for a limit shows.
	accountsTable = "customer,plan,calls\n4242,pro,9\n4343,free,4\n"
	plansTable    = "plan,calls\npro,9\nfree,4\n"
)

var customerIDs = []string{"4242", "4343"}

// A visit is one request, as the middleware receives it.
type visit struct {
	Peer   string
	Query  string
	Header http.Header
}

// A reply is what a client learns of its limits.
type reply struct{ Status, Limit, Remaining int }

// A site is an application under one policy.
type site struct {
	node    *node
	policy  string
	handler http.Handler
}

// startSites returns sites that have the same policy under different names, and so counters of their own.
func startSites(n *node, text string, count int) (sites []site) {
	n.Log(text)
	dir := n.TempDir()
	files := map[string]string{"accounts.csv": accountsTable, "plans.csv": plansTable}
	for i := range count {
		name := fmt.Sprint("site", i)
		files[name+".yaml"] = "name: " + name + "\n" + text
		n.config.Policies = append(n.config.Policies, filepath.Join(dir, name+".yaml"))
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			n.Fatal(err)
		}
	}
	var err error
	if n.Server, err = server.Start(n.config); err == nil {
		err = n.WaitReady(n.Context())
	}
	if err != nil {
		n.Fatal(err)
	}
	application := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("password") == "wrong" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	for _, p := range n.AllPolicies() {
		sites = append(sites, site{n, p.Name, middleware.New(n.Server, p)(application)})
	}
	return sites
}

func (s site) serve(v visit) reply {
	r := httptest.NewRequest(http.MethodGet, "/items?"+v.Query, nil)
	r.RemoteAddr, r.Header = v.Peer+":4000", v.Header.Clone()
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, r)
	limit, _ := strconv.Atoi(w.Header().Get("X-RateLimit-Limit"))
	remaining, _ := strconv.Atoi(w.Header().Get("X-RateLimit-Remaining"))
	return reply{w.Code, limit, remaining}
}

// bills returns the usage of each key that passes a test.
func (s site) bills(test func(key string) bool) map[string]string {
	time.Sleep(time.Millisecond) // a period does not include its end
	query := server.HistoryQuery{From: time.Now().Add(-time.Hour), To: time.Now().Add(time.Minute), Policy: s.policy}
	bills := map[string]string{}
	for _, period := range s.node.History(s.node.Context(), &query).Periods {
		for _, row := range period.Entries {
			if test(row.Key) {
				bills[row.Key+" under "+row.Rule.Rule] = fmt.Sprintf("%+v", row.Counts)
			}
		}
	}
	return bills
}

type spendingGenerator struct{ *rand.Rand }

func (g spendingGenerator) oneOf(texts ...string) string { return texts[g.IntN(len(texts))] }

func forEachSpendingSeed(t *testing.T, stream uint64, test func(n *node, g spendingGenerator)) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				defer time.Sleep(2 * time.Minute) // for memberlist's last probes
				defer n.stop()
				test(n, spendingGenerator{rand.New(rand.NewPCG(seed, stream))})
			})
		})
	}
}

// policyOfCustomers has only rules whose counters each belong to one customer or to one sender.
func (g spendingGenerator) policyOfCustomers() string {
	text := fmt.Sprintf(`client_ip: { trusted_proxies: %s }
tables: { accounts: accounts.csv }
attributes:
  api_key: { header: X-Api-Key }
  customer: %s
  plan: %s
  calls: %s
  project: { query: project }
rules:
`, g.oneOf("["+gatewayPeer+"]", "[10.0.0.0/24]"),
		g.oneOf("{ header: X-Customer }", "{ header: X-Customer, lower: true }", `{ expr: 'request.headers["x-customer"]' }`,
			"[{ header: X-Customer }, { header: X-Api-Key }]", "[{ header: X-Api-Key }, { header: X-Customer }]"),
		g.oneOf("{ header: X-Plan }", "{ table: accounts, by: customer, column: plan }"),
		g.oneOf("{ header: X-Calls }", "{ table: accounts, by: customer, column: calls }"))
	for i := range 1 + g.IntN(3) {
		key := "key: " + g.oneOf("[customer]", "[customer, ip]", "[customer+project, ip]", "[customer+project]", "[customer, api_key, ip]")
		limits := "limits: " + g.oneOf("5/1h", "[3/1h requests, 8/month fixed_window]", "4/1h, lockout: 1d", "6/1h token_bucket",
			"{ from: calls, at_most: 9/1h, else: 3/1h }", `5/1h, overrides: [{ key: { customer: "4242" }, limits: 12/1h }]`)
		fields := []string{key, limits}
		switch g.IntN(6) {
		case 0:
			fields = append(fields, "when: { plan: pro }")
		case 1:
			fields = append(fields, "cost: { header: X-Cost, max: 2 }")
		case 2: // a pool for one customer
			fields = []string{`when: { customer: "4242" }`, "key: " + g.oneOf("everyone", "[project]"), "limits: 6/1h"}
		}
		text += fmt.Sprintf("  r%d: { %s }\n", i, strings.Join(fields, ", "))
	}
	if g.IntN(2) == 0 {
		text += "  rest: { match: otherwise, key: [ip], limits: 2/1h }\n"
	}
	return text
}

// gatewayHeaders returns what the gateway sends for a customer.
func (g spendingGenerator) gatewayHeaders() http.Header {
	i := g.IntN(len(customerIDs))
	return http.Header{
		"X-Forwarded-For": {fmt.Sprint("198.51.100.", 1+i)},
		"X-Customer":      {customerIDs[i]},
		"X-Plan":          {[]string{"pro", "free"}[i]},
		"X-Calls":         {[]string{"9", "4"}[i]},
		"X-Cost":          {g.oneOf("1", "2")},
	}
}

// forge returns a visit with some of a gateway's headers, of which some are doubled.
func (g spendingGenerator) forge(honest visit) visit {
	forged, headers := honest, g.gatewayHeaders()
	forged.Header = honest.Header.Clone()
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		switch g.IntN(6) {
		case 0:
		case 1:
			forged.Header[name] = append(headers[name], g.gatewayHeaders()[name]...)
		default:
			forged.Header[name] = headers[name]
		}
	}
	return forged
}

func TestAStrangerSpendsNothingOfACustomer(t *testing.T) {
	forEachSpendingSeed(t, 6, func(n *node, g spendingGenerator) {
		sites := startSites(n, g.policyOfCustomers(), 3)
		quiet, attacked, visited := sites[0], sites[1], sites[2]
		stranger := visit{Peer: g.oneOf("203.0.113.9", "10.9.0.2"), Query: "project=shop", Header: http.Header{}}
		if g.IntN(2) == 0 {
			stranger.Header.Set("X-Api-Key", strangersKey)
		}
		passedForged, passedHonest := 0, 0
		for range 30 {
			forged := g.forge(stranger)
			forged.Peer = g.oneOf(stranger.Peer, stranger.Peer+"0")
			if attacked.serve(forged).Status == http.StatusOK {
				passedForged++
			}
			if visited.serve(visit{forged.Peer, stranger.Query, stranger.Header}).Status == http.StatusOK {
				passedHonest++
			}
			customer := visit{Peer: gatewayPeer, Query: "project=shop", Header: g.gatewayHeaders()}
			if got, want := attacked.serve(customer), quiet.serve(customer); got != want {
				n.Fatalf("after %+v, the customer's %+v gets %+v, and without a stranger %+v", forged, customer, got, want)
			}
		}
		if passedForged > passedHonest {
			n.Errorf("the stranger gets %d requests with forged headers, and %d without them", passedForged, passedHonest)
		}
		want := quiet.bills(func(string) bool { return true })
		if len(want) == 0 {
			n.Fatal("the customers have no bills")
		}
		ownHash := policy.HashSecret(nil, []byte(strangersKey))
		isOfCustomer := func(key string) bool {
			return !strings.HasPrefix(key, "ip="+stranger.Peer) && !strings.Contains(key, ownHash)
		}
		if got := attacked.bills(isOfCustomer); !maps.Equal(got, want) {
			n.Errorf("the customers' bills are %q, and without a stranger %q", got, want)
		}
	})
}

func TestAStrangerGainsNoGuessesAtAPassword(t *testing.T) {
	forEachSpendingSeed(t, 8, func(n *node, g spendingGenerator) {
		const limit = 5
		s := startSites(n, fmt.Sprintf(`client_ip: { trusted_proxies: [%s] }
attributes: { customer: %s, account: { query: account } }
rules: { login: { key: %s, limits: %d/1h, outcomes: { count: 401, clear: 200 } } }
`, gatewayPeer, g.oneOf("{ header: X-Customer }", `{ expr: 'request.headers["x-customer"].orValue("none")' }`),
			g.oneOf("[customer+account]", "[customer+account, ip]", "[account+customer, account]"), limit), 1)[0]
		victim, own := http.Header{"X-Customer": {customerIDs[0]}}, http.Header{"X-Customer": {customerIDs[1]}}
		guesses := 0
		for range 30 {
			peer := fmt.Sprint("203.0.113.", 1+g.IntN(4))
			if s.serve(visit{peer, "account=admin&password=wrong", victim}).Status == http.StatusUnauthorized {
				guesses++
			}
			s.serve(visit{peer, "account=" + g.oneOf("admin", "mallory"), own})
		}
		if guesses != limit {
			n.Errorf("the stranger gets %d guesses, want %d", guesses, limit)
		}
		if got := s.serve(visit{gatewayPeer, "account=admin", victim}); got.Status != http.StatusOK {
			n.Errorf("the customer's login then gets %+v, want status 200", got)
		}
	})
}

// largestPage is the highest cost that a client of the API states.
const largestPage = 3

func (g spendingGenerator) policyWithCosts() string {
	return fmt.Sprintf(`client_ip: { trusted_proxies: [%s] }
tables: { plans: plans.csv }
attributes:
  customer: { header: X-Customer }
  plan: { header: X-Plan }
  calls: { table: plans, by: plan, column: calls }
rules:
  pages: { key: [customer], limits: %s, cost: { %s%s } }
`, gatewayPeer,
		g.oneOf("8/month fixed_window", "[20/1h requests, 8/1h]", "8/1h token_bucket", "8/1h, lockout: 1d",
			"{ from: calls, at_most: 9000/1h, else: 4/1h }", "{ from: calls, at_most: 9000/month fixed_window, else: 4/month fixed_window }"),
		g.oneOf("query: per_page", "header: X-Per-Page", "expr: int(request.query.per_page)", "query: per_page, answer: { header: X-Rows }"),
		g.oneOf("", "", ", default: 2", fmt.Sprint(", max: ", largestPage)))
}

// pageVisit states its cost in all places where a policy may look.
func pageVisit(customer string, plans, perPage []string) visit {
	v := visit{Peer: gatewayPeer, Header: http.Header{"X-Customer": {customer}, "X-Plan": plans, "X-Per-Page": perPage}}
	for _, value := range perPage {
		v.Query += "&per_page=" + value
	}
	return v
}

func TestAnUnreadableRequestSpendsNoMoreThanAReadableOne(t *testing.T) {
	plans := [][]string{nil, {"pro"}, {"pro", "free"}, {"pro", "pro"}, {"gold"}, {""}}
	pages := [][]string{nil, {""}, {"1"}, {"undefined"}, {"-1"}, {"0x2"}, {"NaN"}, {"1", "2"}, {"2", "all"}}
	forEachSpendingSeed(t, 7, func(n *node, g spendingGenerator) {
		s := startSites(n, g.policyWithCosts(), 1)[0]
		lastCustomer := 5000
		// spend returns the reply to a new customer's request, and the hits that it has taken from a later one.
		spend := func(plans, perPage []string) (first reply, hits int) {
			lastCustomer++
			customer := strconv.Itoa(lastCustomer)
			first = s.serve(pageVisit(customer, plans, perPage))
			next := s.serve(pageVisit(customer, []string{"pro"}, []string{"1"}))
			fresh := s.serve(pageVisit("new"+customer, []string{"pro"}, []string{"1"}))
			return first, fresh.Remaining - next.Remaining
		}
		readable, maxHits := spend([]string{"pro"}, []string{strconv.Itoa(largestPage)})
		if readable.Status != http.StatusOK || maxHits == 0 {
			n.Fatalf("a readable request gets %+v, and spends %d", readable, maxHits)
		}
		for range 12 {
			plan, page := plans[g.IntN(len(plans))], pages[g.IntN(len(pages))]
			got, hits := spend(plan, page)
			isRefusedForFree := got.Status == http.StatusBadRequest && hits == 0
			isServedFairly := got.Status == http.StatusOK && 0 < hits && hits <= maxHits && got.Limit <= readable.Limit
			if !isRefusedForFree && !isServedFairly {
				n.Errorf("plan %q with per_page %q gets %+v and spends %d, but the largest readable request gets %+v and spends %d",
					plan, page, got, hits, readable, maxHits)
			}
		}
	})
}

func TestOnlyAnUnlimitedOverrideLetsAnUnreadableCostPass(t *testing.T) {
	pages := shopRule{Name: "pages", Fields: "cost: { query: per_page }", Rates: []rate{{Count: 500, Window: "1h"}}}
	runShop(t, shopPolicy{TimeZone: "UTC"}.with(pages), func(s *shop) {
		remote, err := client.New(client.Config{Addrs: []string{fmt.Sprintf("%s:%d", address, server.DefaultPort)}, Dial: s.config.Network.Dial})
		if err != nil {
			s.Fatal(err)
		}
		defer remote.Close()
		api := middleware.With(middleware.Config{Checker: remote, Policies: s.Policies})(http.NotFoundHandler())
		for _, c := range []struct {
			limit string
			want  int
		}{{"900/1h", 0}, {"unlimited", 1}} {
			s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: customerKey, Limits: []string{c.limit}})
			if got := s.send(itemsRoute+"?per_page=all", 1); got != c.want {
				s.Errorf("under the override %s, %d requests with per_page=all pass, want %d", c.limit, got, c.want)
			}
			var explained json.RawMessage
			if s.admin("GET /v1/explain?key="+customerKey, nil, &explained); !strings.Contains(string(explained), transport.UnreadableCost) {
				s.Errorf("explain does not name the cause of the refusal: %s", explained)
			}
			w := httptest.NewRecorder()
			r := httptest.NewRequest("GET", itemsRoute+"?per_page=all", nil)
			api.ServeHTTP(w, middleware.WithAttributes(r, map[string]string{"customer": "acme"}))
			if isRefused := w.Code == http.StatusBadRequest; isRefused != (c.want == 0) {
				s.Errorf("under the override %s, the middleware with a client answers per_page=all with %d", c.limit, w.Code)
			}
		}
	})
}
