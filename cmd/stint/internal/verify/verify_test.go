// The client needs a loopback address of its own.

//go:build linux

package verify

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/proxy"
	"github.com/stint-limiter/stint/transport/testing/doortest"
	"github.com/stint-limiter/stint/transport/testing/ports"
)

// These tests have a real node, and a gateway in Go. bench/e2e has the real gateways.

const shop = `name: shop
ignore_case: false
method_override: false
client_ip: { trusted_proxies: [127.0.0.1] }
attributes:
  user: { header: X-User-Id }
  plan: { header: X-Plan }
  token: { bearer: Authorization }
  email: { json: email }
  agent: { header: User-Agent }
  team: { application: true }
key: [token, user, ip]
exempt: GET /healthz
rules:
  all: { limits: 2/1h }
  free: { match: /reports, when: { plan: { not: pro } }, limits: 2/1h }
  login: { match: POST /login, key: [ip], limits: 2/1h }
  reset: { match: POST /reset, key: [email], limits: 2/1h }
  failures: { match: POST /pin, key: [ip], outcomes: [401], limits: 2/1h }
  signin: { match: POST /signin, limits: 2/1h }
  hosted: { match: api.example.com/items, limits: 2/1h }
  probes: { match: /status, exempt: [{ agent: kube-probe }], limits: 2/1h }
  people: { match: /people, when: { agent: { not: Pingdom } }, limits: 2/1h }
  orders: { match: DELETE /orders, key: [ip], limits: 2/1h }
  trial: { match: /search, shadow: true, limits: 1/1h }
  prefixed: { match: /v1/, key: [ip], limits: 2/1h }
  form: { match: POST /admin/login/, key: [ip], outcomes: 4xx, limits: 2/1h }
  teams: { match: /team, key: [team, ip], limits: 2/1h }
`

type site struct {
	*server.Server
	admin, proxy string
	backend      atomic.Pointer[http.Handler] // of the proxy
}

func startSite(t *testing.T) *site { return startSiteWith(t, shop) }

func startSiteWith(t *testing.T, policy string) *site {
	t.Helper()
	free, err := ports.Free(2)
	file := filepath.Join(t.TempDir(), "shop.yaml")
	if err := errors.Join(err, os.WriteFile(file, []byte(policy), 0o600)); err != nil {
		t.Fatal(err)
	}
	s := &site{admin: fmt.Sprint("127.0.0.1:", free[0]+server.AdminOffset), proxy: fmt.Sprint("127.0.0.1:", free[1])}
	s.backend.Store(&application)
	backend := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.backend.Load()).ServeHTTP(w, r) }))
	s.Server, err = server.Start(server.Config{
		Name: "a", Port: free[0], Policies: []string{file}, Patience: 10, LeaveTimeout: 100 * time.Millisecond, Log: slog.New(slog.DiscardHandler),
		Proxy: &proxy.Config{Listen: s.proxy, Backends: []string{backend}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	nodeapi.SetAddress(s.admin)
	t.Setenv("STINT_TOKEN", "the-admin-token")
	if err := errors.Join(s.WaitReady(t.Context()), nodeapi.ReadCredentials()); err != nil {
		t.Fatal(err)
	}
	return s
}

func serve(t *testing.T, h http.Handler) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(fmt.Sprint(r.Header), "the-admin-token") {
			t.Error("the API has received the admin token")
		}
		h.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

var application http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	switch {
	case !slices.Contains([]string{"", "Bearer valid"}, r.Header.Get("Authorization")), r.URL.Path == "/signin":
		w.WriteHeader(http.StatusUnauthorized)
	case !slices.Contains([]string{"/items", "/reports", "/login", "/reset", "/pin", "/healthz", "/status", "/team", "/people", "/search", "/orders"}, r.URL.Path):
		http.NotFound(w, r)
	case r.URL.Path == "/orders" && r.Method != http.MethodDelete:
		w.WriteHeader(http.StatusMethodNotAllowed)
	}
})

// withStylesheet is the application, with a response of this type for /people.css.
func withStylesheet(mediaType string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/people.css" {
			w.Header().Set("Content-Type", mediaType)
		} else {
			application.ServeHTTP(w, r)
		}
	})
}

// answering responds to everything with a status, and perhaps the names and values of headers.
func answering(status int, header ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
	})
}

// rejecting is the application, if it verifies a header and knows no value of it.
func rejecting(header string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(header) != "" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		application.ServeHTTP(w, r)
	})
}

func servingOnly(path string, status int) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(path, answering(status))
	return mux
}

// refusing responds to the paths that match an expression with a status and a body, and to others with 404.
func refusing(paths string, status int, mediaType, body string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !regexp.MustCompile(paths).MatchString(r.URL.Path) {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", mediaType)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	})
}

// overriding obeys method overrides, as Express does with method-override.
func overriding(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Method = cmp.Or(r.URL.Query().Get("_method"), r.Header.Get("X-Http-Method-Override"), r.Method)
		next.ServeHTTP(w, r)
	})
}

// A gateway is correct, except for the fields that are set.
type gateway struct {
	passes, drops  string // a header
	prefix         string // of the path that Stint sees
	query          string
	denialStatus   int
	dropsRetry     bool
	ignoresCase    bool // for the application
	caches         bool
	skipsBodies    bool
	skipsUpgrades  bool
	dropsQuery     bool
	ignoresDenials bool
	// hasSecondAddress puts a balancer that the policy does not trust in front of every other request.
	hasSecondAddress bool
	refusesFirst     bool // as a rate limit of its own would
}

func (g gateway) before(t *testing.T, s *site, next http.Handler) http.Handler {
	var cache sync.Map
	var requests atomic.Int32
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == 1 && g.refusesFirst {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		isSkipped := (g.skipsBodies && r.ContentLength > 0) || (g.skipsUpgrades && r.Header.Get("Upgrade") == "websocket")
		if _, isCached := cache.LoadOrStore(r.RequestURI, true); (isCached && g.caches) || isSkipped {
			next.ServeHTTP(w, r)
			return
		}
		peer, _, _ := net.SplitHostPort(r.RemoteAddr)
		header := http.Header{
			"X-Forwarded-Method": {r.Method}, "X-Forwarded-Uri": {g.prefix + r.RequestURI}, "X-Forwarded-For": {peer},
			"Authorization": r.Header["Authorization"], "Traceparent": r.Header["Traceparent"], "X-Forwarded-Host": {r.Host},
		}
		if g.dropsQuery {
			header.Set("X-Forwarded-Uri", r.URL.Path)
		}
		if g.hasSecondAddress && requests.Load()%2 == 0 {
			header.Set("X-Forwarded-For", peer+", 10.0.0.2")
		}
		if values := r.Header[g.passes]; values != nil {
			header[g.passes] = values
		}
		delete(header, g.drops)
		verdict, _ := get(t, "http://"+s.Addr()+"/v1/auth?timeout_ms=10000"+g.query, header)
		if verdict.StatusCode == http.StatusTooManyRequests && !g.ignoresDenials {
			maps.Copy(w.Header(), verdict.Header)
			w.Header().Del("Content-Length")
			w.Header().Del(show.If(g.dropsRetry, "Retry-After"))
			w.WriteHeader(cmp.Or(g.denialStatus, verdict.StatusCode))
			return
		}
		if g.ignoresCase {
			r.URL.Path = strings.ToLower(r.URL.Path)
		}
		next.ServeHTTP(w, r)
	})
}

func onlyHost(host string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != host {
			panic(http.ErrAbortHandler)
		}
		next.ServeHTTP(w, r)
	})
}

func onUpgrade(upgrade, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "websocket" {
			upgrade.ServeHTTP(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

func teamFrom(header string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, _ := strconv.Atoi(r.Header.Get(header))
		next.ServeHTTP(w, middleware.WithAttributes(r, map[string]string{"team": strconv.Itoa(id)}))
	})
}

func get(t *testing.T, url string, header http.Header) (http.Response, string) {
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	maps.Copy(r.Header, header)
	r.Close = true
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Error(err)
		return http.Response{}, ""
	}
	defer got.Body.Close()
	body, _ := io.ReadAll(got.Body)
	return *got, string(body)
}

// health leaves out the cause cpu, which depends on what else the machine runs.
func (s *site) health(t *testing.T) string {
	_, text := get(t, "http://"+s.admin+"/readyz?verbose", nil)
	isAboutCPU := func(line string) bool { return strings.HasPrefix(line, "cpu: ") }
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), isAboutCPU), "")
}

// overClient returns the Go middleware with a policy of its own.
func (s *site) overClient(t *testing.T) func(http.Handler) http.Handler {
	c, err := client.New(client.Config{Addrs: []string{s.Addr()}, Timeout: 10 * time.Second, Attempt: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	p, _ := policy.Parse("shop.yaml", []byte(shop))
	return middleware.With(middleware.Config{Checker: c, Policies: func() []*policy.Policy { return []*policy.Policy{p} }})
}

func TestVerify(t *testing.T) {
	s := startSite(t)
	behind := func(g gateway) string { return serve(t, g.before(t, s, application)) }
	embedded := middleware.With(middleware.Config{Checker: s.Server, Policies: s.Policies})
	form := func(paths string, status int, mediaType, body string) string {
		return "POST " + serve(t, embedded(refusing(paths, status, mediaType, body))) + "/admin/login/"
	}
	const onlyForm, html, inJSON = "^/admin/login/$", "text/html", "application/json"
	for _, c := range []struct {
		name, url, header, data string
		want                    string // all results that are not ok
		says                    string
	}{
		{name: "a gateway", url: behind(gateway{}) + "/reports", says: "checked once at /v1/auth"},
		{name: "a login", url: "POST " + behind(gateway{}) + "/login", says: `"not_tried":["shop/free","shop/reset","shop/failures",`},
		{name: "only the query arrives", url: behind(gateway{drops: "Traceparent"}) + "/items", header: "Authorization: Bearer valid", says: "token=sha256:"},
		{name: "the proxy", url: "POST http://" + s.proxy + "/reset", data: `{"email":"a@b"}`, says: "the body arrives"},
		{name: "an embedded node", url: "POST " + serve(t, embedded(application)) + "/pin", want: "response=unknown", says: "counts only 401, and the application answers with 200"},
		{name: "the Go client", url: serve(t, s.overClient(t)(application)) + "/reports", says: "checked once at middleware"},
		{name: "a forged plan that the application rejects", url: serve(t, gateway{passes: "X-Plan"}.before(t, s, rejecting("X-Plan"))) + "/reports"},
		{name: "a limit in the gateway", url: behind(gateway{refusesFirst: true}) + "/items"},
		{name: "an exempting header that the gateway sets", url: behind(gateway{}) + "/status"},
		{name: "no application", url: behind(gateway{}) + "/team", want: "rules=note"},
		{name: "a condition on the agent", url: behind(gateway{passes: "User-Agent"}) + "/people", want: "headers=unknown"},
		{name: "unknown hosts are dropped", url: serve(t, onlyHost("api.example.com", embedded(application))) + "/items", header: "Host: api.example.com"},
		{name: "a limit in code behind", url: serve(t, embedded(middleware.Limit(s.Server, "inner", "3/1h")(application))) + "/items"},
		{name: "an absent key", url: "POST http://" + s.proxy + "/reset", data: "{}", want: "rules=skipped"},
		{name: "WebSockets are refused", url: serve(t, onUpgrade(answering(426), embedded(application))) + "/items"},
		{name: "WebSockets are dropped", url: serve(t, onUpgrade(onlyHost("", nil), embedded(application))) + "/items"},
		{name: "a rule for a prefix", url: serve(t, embedded(servingOnly("/v1/items", 200))) + "/v1/items", header: "Authorization: Bearer valid", want: "headers=note"},
		{name: "exempt", url: behind(gateway{}) + "/healthz", want: "checked=note"},
		{name: "exempt and unchecked", url: serve(t, application) + "/healthz", want: "checked=note"},
		{name: "a limit in code", url: serve(t, middleware.Limit(s.Server, "api", "5/1m")(application)) + "/items", want: "checked=skipped"},
		{name: "any token works", url: serve(t, embedded(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))), want: "headers=note"},
		{name: "a wrong PIN", url: "POST " + serve(t, embedded(servingOnly("/pin", 401))) + "/pin", says: "401, which the rule failures counts"},
		{name: "Django without a CSRF token", url: form(onlyForm, 403, html, "Forbidden"), want: "response=unknown", says: "missing CSRF token"},
		{name: "Laravel without a CSRF token", url: form(onlyForm, 419, inJSON, `"CSRF token mismatch."`), want: "response=unknown"},
		{name: "Rails without a CSRF token", url: form(onlyForm, 422, html, "Rejected"), want: "response=unknown"},
		{name: "Rails with a CSRF token", url: form(onlyForm, 422, html, "Wrong password"), header: "Cookie: s=1", says: "422, which the rule form counts"},
		{name: "an API that fails with 403", url: form(onlyForm, 403, inJSON, "{}"), want: "response=skipped"},
		{name: "a CSRF check of all pages", url: form(`^/(\w+/)+$`, 403, html, "Forbidden"), want: "response=unknown spellings=unknown"},
		{name: "a CSRF check of another page", url: form("^/admin/?login/$", 403, html, "Forbidden"), want: "response=unknown spellings=unknown"},
		{name: "a 401 for all pages", url: form(`^/(\w[\w-]+/)+$`, 401, html, "Who are you?"), want: "spellings=unknown"},
		{name: "a file", url: serve(t, answering(200, "Last-Modified", "Mon, 01 Jan 2024 00:00:00 GMT")) + "/logo.png", want: "checked=note"},
		{name: "a redirect", url: serve(t, answering(301, "Location", "/docs/")) + "/docs", want: "checked=note"},
		{name: "a lost marker", url: behind(gateway{drops: "Traceparent", dropsQuery: true}) + "/items", want: "checked=unknown", says: "without the marker"},
		{name: "an unserved URL", url: behind(gateway{}) + "/typo", want: "application=note", says: `"status":404`},
		{name: "a prefix", url: "POST " + serve(t, embedded(servingOnly("/api/login", 200))) + "/api/login", want: "rules=note headers=fail", says: "POST /api/login had 1 request"},
		{name: "a key in another header", url: serve(t, embedded(application)) + "/items", header: "X-Api-Key: k", want: "rules=note", says: "had the header X-Api-Key"},
		{name: "a shadow rule", url: serve(t, embedded(application)) + "/search", want: "checked=note", says: "the rule trial is in shadow mode"},
		{name: "an ignored override", url: "DELETE " + behind(gateway{}) + "/orders", says: "names DELETE evades no rule"},

		{name: "no check", url: serve(t, application) + "/reports", want: "checked=fail", says: "the rules all, free"},
		{name: "a wrong policy", url: behind(gateway{query: "&policy=shp"}) + "/items", want: "checked=fail", says: "unknown policy"},
		{name: "twice", url: serve(t, gateway{}.before(t, s, embedded(application))) + "/items", want: "checked=fail", says: "counted twice"},
		{name: "a rewrite", url: "POST " + behind(gateway{prefix: "/v1"}) + "/login", want: "rules=fail", says: "/v1/login"},
		{name: "a lost token", url: behind(gateway{drops: "Authorization"}) + "/items", header: "Authorization: Bearer valid", want: "rules=fail"},
		{name: "no address", url: behind(gateway{drops: "X-Forwarded-For"}) + "/items", want: "address=fail"},
		{name: "a forged address", url: behind(gateway{passes: "X-Forwarded-For"}) + "/items", want: "headers=fail", says: "its own address with"},
		{name: "a forged user", url: behind(gateway{passes: "X-User-Id"}) + "/items", want: "headers=fail", says: "its own key"},
		{name: "a forged user that the application rejects", url: serve(t, gateway{passes: "X-User-Id"}.before(t, s, rejecting("X-User-Id"))) + "/items",
			want: "headers=fail", says: "spend another caller's limits"},
		{name: "a forged plan", url: behind(gateway{passes: "X-Plan"}) + "/reports", want: "headers=fail", says: "its own plan"},
		{name: "a forged path", url: "POST " + behind(gateway{passes: "X-Forwarded-Uri"}) + "/login", want: "headers=fail"},
		{name: "a spoiled check", url: behind(gateway{passes: "X-Original-Uri"}) + "/items", want: "headers=fail"},
		{name: "a forged host", url: behind(gateway{}) + "/items", header: "Host: api.example.com", want: "headers=fail", says: "another Host"},
		{name: "a forged agent", url: behind(gateway{passes: "User-Agent"}) + "/status", want: "headers=fail", says: "exempt itself"},
		{name: "a login by token", url: "POST " + behind(gateway{}) + "/signin", want: "headers=fail", says: "key: [ip]"},
		{name: "bodies pass", url: "POST " + behind(gateway{skipsBodies: true}) + "/login", want: "body=fail", says: "Content-Length"},
		{name: "a given body passes", url: "POST " + behind(gateway{skipsBodies: true}) + "/login", data: "a=1", want: "checked=fail", says: "Content-Length"},
		{name: "a leaked query", url: behind(gateway{query: "&stint-verify=1"}) + "/items", want: "checked=fail", says: "question mark"},
		{name: "a team from a header", url: serve(t, teamFrom("X-User-Id", embedded(application))) + "/team", want: "headers=fail", says: "attributes"},
		{name: "case", url: "POST " + behind(gateway{ignoresCase: true}) + "/login", want: "spellings=fail", says: "ignore_case"},
		{name: "any format", url: serve(t, gateway{}.before(t, s, withStylesheet("application/json"))) + "/people", want: "spellings=fail", says: "/people.css"},
		{name: "any format with a response", url: serve(t, embedded(withStylesheet("application/json"))) + "/people", want: "headers=unknown", says: "no other spelling"},
		{name: "a real stylesheet", url: serve(t, gateway{}.before(t, s, withStylesheet("text/css"))) + "/people", says: "no other spelling"},
		{name: "a served spelling", url: form("^/admin/?login/$", 401, html, "Wrong password"), want: "spellings=fail", says: "/adminlogin/"},
		{name: "a method override", url: "DELETE " + serve(t, embedded(overriding(application))) + "/orders", want: "override=fail override=fail", says: "?_method=DELETE"},
		{name: "an API with dates", url: serve(t, answering(200, "Last-Modified", "Mon, 01 Jan 2024 00:00:00 GMT", "Content-Type", "application/hal+json")), want: "checked=fail"},
		{name: "a redirect past a rule", url: serve(t, answering(301, "Location", "/")) + "/reports", want: "checked=fail"},
		{name: "a second balancer", url: behind(gateway{hasSecondAddress: true}) + "/items", want: "address=fail", says: "in some requests"},
		{name: "403", url: behind(gateway{denialStatus: 403}) + "/items", want: "denial=fail", says: "403 instead of 429"},
		{name: "a dry run", url: behind(gateway{denialStatus: 200}) + "/items", want: "denial=fail", says: "no effect"},
		{name: "no Retry-After", url: behind(gateway{dropsRetry: true}) + "/items", want: "denial=fail", says: "without Retry-After"},
		{name: "WebSockets pass", url: behind(gateway{skipsUpgrades: true}) + "/items", want: "tunnel=fail", says: "Upgrade: websocket"},
		{name: "WebSockets pass a login", url: "POST " + behind(gateway{skipsUpgrades: true}) + "/login", want: "tunnel=fail"},
		{name: "a cache", url: behind(gateway{caches: true}) + "/items", want: "cache=fail"},
		{name: "no body", url: "POST " + behind(gateway{}) + "/reset", want: "rules=skipped body=fail"},
		{name: "no response", url: "POST " + behind(gateway{}) + "/pin", want: "response=fail"},
	} {
		requests, err := requestsOf([]string{c.url}, []string{cmp.Or(c.header, "Accept: */*")}, c.data)
		if err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		code := exit.Of(run(requests, options{asJSON: true}, &out, io.Discard))
		var got report
		if err := json.Unmarshal(out.Bytes(), &got); err != nil {
			t.Fatalf("%s: %v, after the error %v", c.name, err, code)
		}
		var found []string
		for _, r := range got.URLs[0].Results {
			if r.Status != passed {
				found = append(found, r.Check+"="+string(r.Status))
			}
		}
		if strings.Join(found, " ") != c.want || !strings.Contains(out.String(), c.says) || (code.Code == exit.Failed) != strings.Contains(c.want, "fail") {
			t.Errorf("%s: found %q with exit code %d, want %q and the words %q:\n%s", c.name, found, code.Code, c.want, c.says, &out)
		}
	}
	if got := s.health(t); got != "ok\n" {
		t.Errorf("health after only marked requests: %s", got)
	}
}

// The command is a direct client of the proxy, from a loopback address other than 127.0.0.1.
func TestAClientInATrustedRangeFails(t *testing.T) {
	for trusted, want := range map[string]string{
		"[private]":     "a client can forge X-Forwarded-For",
		"[127.0.0.1]":   "no forged header changes the key",
		"[127.0.0.0/8]": "this host can forge X-Forwarded-For",
		"[10.0.0.0/8]":  "no forged header changes the key",
	} {
		t.Run(trusted, func(t *testing.T) {
			s := startSiteWith(t, "name: shop\nclient_ip: { trusted_proxies: "+trusted+" }\nattributes: { user: { header: X-User-Id } }\n"+
				"rules: { all: { key: [user, ip], limits: 2/1h } }\n")
			out, code := verify(t, options{}, "http://"+s.proxy+"/items")
			if !strings.Contains(out, want) || (code == exit.Failed) != (trusted == "[private]") {
				t.Errorf("exit code %d with\n%s\nwant %q, and a failure only for private", code, out, want)
			}
		})
	}
}

// verify runs the command, and returns its text and its exit code.
func verify(t *testing.T, o options, urls ...string) (string, exit.Code) {
	t.Helper()
	requests, err := requestsOf(urls, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	code := exit.Of(run(requests, o, &out, io.Discard))
	return out.String() + code.Error(), code.Code
}

func TestVerifyClaimsOnlyWhatItHasShown(t *testing.T) {
	s := startSite(t)
	var orders atomic.Int32
	ordering := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if orders.Add(1) > 1 {
			w.WriteHeader(http.StatusConflict)
		}
	})
	correct, deaf := serve(t, gateway{}.before(t, s, application)), serve(t, gateway{ignoresDenials: true}.before(t, s, ordering))
	down, unchecked := serve(t, gateway{}.before(t, s, answering(502)))+"/items", serve(t, application)+"/items"
	for _, c := range []struct {
		name string
		options
		urls []string
		want exit.Code
		says string
	}{
		{"a correct setup", options{isStrict: true}, []string{correct + "/items"}, exit.OK, "/items (status 200)\n"},
		{"an unserved URL", options{}, []string{correct + "/typo"}, exit.OK, "Found 0 mistakes. Made 1 note. Did not try 13 rules.\n"},
		{"an unserved URL, strictly", options{isStrict: true}, []string{correct + "/typo"}, exit.Failed, "/typo (status 404)\n"},
		{"an API that is down", options{}, []string{down}, exit.Unavailable, "502 Bad Gateway"},
		{"an API that is down, strictly", options{isStrict: true}, []string{down}, exit.Unavailable, "Could not tell in 1 case."},
		{"one of two is down", options{asJSON: true}, []string{down, correct + "/items"}, exit.Unavailable, `"status":200`},
		{"a mistake beside an outage", options{}, []string{unchecked, down}, exit.Failed, "Found 1 mistake."},
		{"ignored denials", options{}, []string{"POST " + deaf + "/login", "POST " + deaf + "/items"}, exit.Failed, "/items\n  ?     no further POST"},
	} {
		if text, code := verify(t, c.options, c.urls...); code != c.want || !strings.Contains(text, c.says) {
			t.Errorf("%s: exit code %d, want %d and the words %q:\n%s", c.name, code, c.want, c.says, text)
		}
	}
	if got := orders.Load(); got != 2 {
		t.Errorf("the application behind a gateway that ignores denials got %d POSTs, want the first and one that was denied", got)
	}
}

func TestHealthNoticesMistakesInPlainTraffic(t *testing.T) {
	s := startSite(t)
	want := func(cause string, isRaised bool) {
		t.Helper()
		if got := s.health(t); strings.Contains(got, cause+": ") != isRaised {
			t.Errorf("health is %q, want %s: %v", got, cause, isRaised)
		}
	}
	check := func(path, client string) {
		get(t, "http://"+s.Addr()+"/v1/auth", http.Header{"X-Forwarded-Method": {"POST"}, "X-Forwarded-Uri": {path}, "X-Forwarded-For": {client}})
	}
	for range 20 {
		check("/login", "")
	}
	want("shared-address", true)
	want("no-response", false)
	check("/pin", "192.0.2.1")
	want("shared-address", false)
	want("no-response", true)

	limited := s.overClient(t)(application)
	forged := http.Header{"Via": {"1.1 stint-forged"}, "X-User-Id": {"ann"}}
	withReceipt, _ := get(t, serve(t, limited)+"/items", forged)
	forged[setupcheck.ReceiptHeader] = withReceipt.Header[setupcheck.ReceiptHeader]
	get(t, "http://"+s.proxy+"/items", forged)
	want("counted-twice", false)
	namesake := middleware.New(s.Server, doortest.Policy(t, "name: shop\nrules: { own: { key: [ip], limits: 9/1h } }"))(application)
	s.backend.Store(&namesake)
	get(t, "http://"+s.proxy+"/items", http.Header{"X-User-Id": {"cy"}})
	want("counted-twice", false)
	s.backend.Store(&limited)
	if got, _ := get(t, "http://"+s.proxy+"/items", http.Header{"X-User-Id": {"bob"}}); got.StatusCode != http.StatusOK || got.Header["Stint-Counted"] != nil {
		t.Errorf("the client got %d with %v, want 200 without a receipt", got.StatusCode, got.Header)
	}
	want("counted-twice", true)
}
