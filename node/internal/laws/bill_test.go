package laws

// A bill has each served request once, at its own price. What Stint had to assume is marked.
//
// The law compares the usage report with the application's own ledger. The application routes as one of several
// frameworks does, and its clients misspell paths, follow redirects and retry denials. Under each rule:
//
//   - The exact hits are those of the requests that the application has served at a path as the policy writes it.
//   - With the assumed hits, the report has at least all that the application has served.
//   - Where Stint sees the response, a request that no handler has got adds nothing, not even an assumed hit.
//
// These are its exceptions:
//
//   - A request that fits a rule as it was sent costs its price, whatever the response. `outcomes` changes that.
//   - A 404 stays as an assumed hit if the caller has chosen a part of the path, a query or a body.
//   - A 404 or a redirect stays as an assumed hit if the rule counts failures or has a lockout.
//   - Where Stint sees no response, a suffix such as .css is taken for a static file. `stint verify` fails then.
//     So it is if the route answers with an error or a redirect, as a missing or moved file would.

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
)

// A billedRoute is one that the application serves. It has a rule of its own, and a price under the rule `all`.
type billedRoute struct {
	Name, Method, Path string
	Price              int64
	// Status is that of its handler. A redirect goes to Location.
	Status   int
	Location string
}

// A framework says which spellings of its routes an application serves.
type framework struct {
	IgnoresCase, TakesSuffixes, TakesScript bool
	// SlashStatus is that of the redirect to a route's final slash. With 0, the route is served without the slash.
	SlashStatus int
}

// A bill has hits by rule.
type bill map[string]int64

// A billedApp serves routes, their neighbors and static files, and keeps a ledger.
type billedApp struct {
	framework
	Routes []billedRoute

	exact   bill // what is due by the policy's letter
	served  bill // what is due for the handlers that have run
	ceiling bill // the most that may be due, for an integration that sees the response
}

const cdn = "https://cdn.test"

func generateBilledApp(g *rand.Rand) *billedApp {
	app := &billedApp{exact: bill{}, served: bill{}, ceiling: bill{}}
	app.framework = framework{g.IntN(2) == 0, g.IntN(2) == 0, g.IntN(3) == 0, []int{0, 301, 307, 308}[g.IntN(4)]}
	for _, name := range []string{"signup", "reports", "sms"} {
		r := billedRoute{Name: name, Method: []string{"GET", "POST"}[g.IntN(2)], Price: 2 + g.Int64N(50), Status: http.StatusOK}
		r.Path = "/v1/" + name + []string{"", "/"}[g.IntN(2)]
		if r.Method == "POST" && g.IntN(2) == 0 { // as a login answers
			r.Status, r.Location = []int{302, 303}[g.IntN(2)], []string{r.Path, "/home"}[g.IntN(2)]
		}
		switch g.IntN(6) {
		case 0: // as a wrong code is answered
			r.Status, r.Location = http.StatusNotFound, ""
		case 1: // as a download is
			r.Status, r.Location = []int{302, 307}[g.IntN(2)], cdn+r.Path
		}
		app.Routes = append(app.Routes, r)
	}
	return app
}

func (app *billedApp) policy(g *rand.Rand) string {
	text := "name: api\nclient_ip: { trusted_proxies: [] }\nkey: [everyone]\nrules:\n"
	var prices []string
	for _, r := range app.Routes {
		limits := []string{"100000/1d", "100000/month fixed_window", "[3/1s requests, 100000/1d]"}[g.IntN(3)]
		text += fmt.Sprintf("  %s: { match: %s %s, limits: %s, cost: %d }\n", r.Name, r.Method, r.Path, limits, r.Price)
		prices = append(prices, fmt.Sprintf("%s %s: %d", r.Method, r.Path, r.Price))
	}
	return text + "  all: { limits: 100000/1d, cost: { " + strings.Join(prices, ", ") + " } }\n"
}

// misspell returns the path of a route, of a neighbor or of a static file.
func misspell(g *rand.Rand, r billedRoute) string {
	bare := strings.TrimSuffix(r.Path, "/")
	paths := []string{
		r.Path, r.Path, bare, bare + ".json", bare + ".status", bare + ".js", bare + ".css", strings.ToUpper(r.Path), "/index.php" + r.Path,
	}
	return paths[g.IntN(len(paths))]
}

// route returns the route that the framework finds for a request. ok is false if there is none.
func (app *billedApp) route(method, target string) (r billedRoute, lacksSlash, ok bool) {
	if app.TakesScript {
		target = strings.TrimPrefix(target, "/index.php")
	}
	if app.IgnoresCase {
		target = strings.ToLower(target)
	}
	suffix := path.Ext(target)
	if app.TakesSuffixes {
		target = strings.TrimSuffix(target, suffix)
	}
	for _, r := range app.Routes {
		if r.Method == method && (target == r.Path || target+"/" == r.Path) {
			return r, target != r.Path && suffix == "", true
		}
	}
	return r, false, false
}

func (app *billedApp) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	target := request.URL.Path
	r, lacksSlash, isRouted := app.route(request.Method, target)
	w.Header().Set("Content-Type", "application/json")
	price := int64(1)
	if at := slices.IndexFunc(app.Routes, func(r billedRoute) bool { return r.Method == request.Method && r.Path == target }); at >= 0 {
		price = app.Routes[at].Price
		app.exact[app.Routes[at].Name] += price
	}
	app.exact["all"] += price
	switch {
	case request.Method == "GET" && path.Ext(target) == ".js":
		w.Header().Set("Content-Type", "text/javascript")
	case path.Ext(target) == ".status": // a route of its own, which only looks like a spelling
		for _, r := range app.Routes {
			if strings.HasPrefix(r.Path, strings.TrimSuffix(target, ".status")) {
				app.ceiling[r.Name] += r.Price
				app.ceiling["all"] += r.Price - 1
			}
		}
	case !isRouted:
		if at := slices.IndexFunc(app.Routes, func(r billedRoute) bool { return request.URL.Query().Has(r.Name) }); at >= 0 {
			app.ceiling[app.Routes[at].Name] += app.Routes[at].Price // it may have been a wrong code
			app.ceiling["all"] += app.Routes[at].Price - 1
		}
		w.WriteHeader([]int{http.StatusNotFound, http.StatusMethodNotAllowed}[len(target)%2])
	case lacksSlash && app.SlashStatus != 0:
		http.Redirect(w, request, "http://"+request.Host+r.Path+"?"+request.URL.RawQuery, app.SlashStatus)
	default:
		app.served[r.Name] += r.Price
		app.ceiling[r.Name] += r.Price
		price = r.Price
		w.Header().Set("Location", r.Location)
		w.WriteHeader(r.Status)
	}
	app.served["all"] += price
	app.ceiling["all"] += price
}

// behindGateway returns the application behind a gateway that asks /v1/auth, and shows Stint no response.
func behindGateway(n *node, app http.Handler) http.Handler {
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return n.config.Network.Dial(ctx, to) }
	gateway := &http.Transport{DisableKeepAlives: true, DialContext: dial}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ask, _ := http.NewRequest("GET", fmt.Sprintf("http://%s:%d/v1/auth", address, server.DefaultPort), nil)
		ask.Header.Set("X-Forwarded-Method", r.Method)
		ask.Header.Set("X-Forwarded-Uri", r.URL.Path)
		ask.Header.Set("X-Forwarded-For", "203.0.113.1")
		verdict, err := gateway.RoundTrip(ask)
		if err != nil {
			n.Fatal(err)
		}
		verdict.Body.Close()
		if verdict.StatusCode != http.StatusOK {
			w.WriteHeader(verdict.StatusCode)
			return
		}
		app.ServeHTTP(w, r)
	})
}

// callAsClient retries a denial, and follows a redirect that keeps the request.
func callAsClient(t *testing.T, api http.Handler, method, target string) {
	for range 10 {
		w := httptest.NewRecorder()
		api.ServeHTTP(w, httptest.NewRequest(method, target, nil))
		t.Logf("%s %s: %d", method, target, w.Code)
		switch w.Code {
		case http.StatusTooManyRequests:
			time.Sleep(time.Second)
		case http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
			if target = strings.TrimSuffix(w.Header().Get("Location"), "?"); strings.HasPrefix(target, cdn) {
				return
			}
		default:
			return
		}
	}
	t.Fatalf("%s %s is never answered", method, target)
}

var billingIntegrations = []string{"middleware", "/v1/auth", "middleware with a client"}

func TestABillHasEachServedRequestOnceAtItsOwnPrice(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				compareBillWithLedger(t, rand.New(rand.NewPCG(seed, 7)), billingIntegrations[seed%3])
			})
		})
	}
}

func compareBillWithLedger(t *testing.T, g *rand.Rand, integration string) {
	seesResponse := integration != "/v1/auth"
	app := generateBilledApp(g)
	policy := app.policy(g)
	t.Logf("%+v, through %s\n%s", app, integration, policy)
	n := startBilling(t, policy)
	defer time.Sleep(2 * time.Minute) // for idle connections and memberlist's last probes
	defer n.stop()
	api := behindGateway(n, app)
	var checker transport.Checker = n.Server
	if integration == "middleware with a client" {
		remote, err := client.New(client.Config{Addrs: []string{fmt.Sprintf("%s:%d", address, server.DefaultPort)}, Dial: n.config.Network.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer remote.Close()
		checker = remote
	}
	if seesResponse {
		api = middleware.With(middleware.Config{Checker: checker, Policies: n.Policies, Log: slog.New(slog.DiscardHandler)})(app)
	}
	for range 24 {
		r := app.Routes[g.IntN(len(app.Routes))]
		target := misspell(g, r)
		isStylesheet := r.Method == "GET" && path.Ext(target) == ".css"
		if r.Status == http.StatusNotFound {
			target += "?" + r.Name + "=code"
		}
		if showsRoute := seesResponse && r.Status == http.StatusOK; showsRoute || !isStylesheet {
			callAsClient(t, api, r.Method, target)
		}
	}

	hits, assumed := reportedHits(n)
	for _, rule := range []string{"signup", "reports", "sms", "all"} {
		exact := hits[rule] - assumed[rule]
		// Under `all`, a request with an assumed price is assumed whole, also the 1 hit that it costs in any case.
		if exact > app.exact[rule] || (rule != "all" && exact != app.exact[rule]) {
			t.Errorf("rule %s has %d exact hits, want %d", rule, exact, app.exact[rule])
		}
		if hits[rule] < app.served[rule] {
			t.Errorf("rule %s has %d hits, want at least the %d that were served", rule, hits[rule], app.served[rule])
		}
		if seesResponse && hits[rule] > app.ceiling[rule] {
			t.Errorf("rule %s has %d hits, want at most the %d that a handler has got", rule, hits[rule], app.ceiling[rule])
		}
	}
}

func startBilling(t *testing.T, policy string) *node {
	n := newNode(t)
	n.config.Policies = []string{filepath.Join(t.TempDir(), "api.yaml")}
	err := os.WriteFile(n.config.Policies[0], []byte(policy), 0o600)
	if err == nil {
		n.Server, err = server.Start(n.config)
	}
	if err == nil {
		err = n.WaitReady(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// reportedHits returns all hits of the usage report, and those of them that it marks as assumed.
func reportedHits(n *node) (hits, assumed bill) {
	time.Sleep(time.Second) // a client sends its records, and a period does not include its end
	hits, assumed = bill{}, bill{}
	query := server.HistoryQuery{From: time.Now().Add(-time.Hour), To: time.Now().Add(time.Minute), ByRule: true}
	report := n.History(n.Context(), &query)
	if !report.Complete {
		n.Errorf("the usage report is incomplete: %+v", report)
	}
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			hits[row.Rule.Rule] += row.Counts.Hits
			assumed[row.Rule.Rule] += row.Counts.Estimated
		}
	}
	return hits, assumed
}
