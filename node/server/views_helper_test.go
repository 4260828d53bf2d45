package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/middleware"
)

// A site is a node with one policy, a client of its admin API, and an API behind the middleware.
type site struct {
	t     *testing.T
	s     *Server
	admin string
	api   http.Handler
}

// newSite starts a site. table is the content of customers.csv.
func newSite(t *testing.T, policy, table string) *site {
	t.Helper()
	t.Parallel()
	return newSerialSite(t, policy, table)
}

func newSerialSite(t *testing.T, policy, table string) *site {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"api.yaml": "name: api\n" + policy, "customers.csv": table} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	port := freeBasePort(t)
	s := start(t, Config{
		Port:          port,
		Policies:      []string{filepath.Join(dir, "api.yaml")},
		Secret:        bytes.Repeat([]byte("s"), 32),
		CustomerPages: "http://" + hostPort(DefaultBind, port),
	})
	t.Cleanup(func() { s.Close() })
	limit := middleware.With(middleware.Config{Checker: s, Policies: s.Policies})
	api := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	return &site{t: t, s: s, admin: "http://" + hostPort(DefaultBind, port+AdminOffset), api: api}
}

// request sends `METHOD PATH` to the API. more has `Name: value`, `from ADDRESS` or `body TEXT`.
func (x *site) request(line string, more ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(line, " ")
	r := httptest.NewRequest(method, path, nil)
	r.RemoteAddr = gatewayAddress + ":4711"
	for _, m := range more {
		if address, ok := strings.CutPrefix(m, "from "); ok {
			r.RemoteAddr = address + ":4711"
		} else if body, ok := strings.CutPrefix(m, "body "); ok {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
		} else {
			name, value, _ := strings.Cut(m, ": ")
			r.Header.Add(name, value)
		}
	}
	w := httptest.NewRecorder()
	x.api.ServeHTTP(w, r)
	return w
}

// passes sends a request several times, and checks how many pass.
func (x *site) passes(want, of int, line string, more ...string) {
	x.t.Helper()
	got := 0
	for range of {
		if x.request(line, more...).Code == http.StatusOK {
			got++
		}
	}
	if got != want {
		x.t.Errorf("%s %q: %d of %d pass, want %d", line, more, got, of, want)
	}
}

func (x *site) call(method, url, body string) string {
	x.t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		x.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		x.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	var compact bytes.Buffer
	if err := json.Compact(&compact, text); err != nil {
		x.t.Fatalf("%s %s returned %q, want JSON", method, url, text)
	}
	return fmt.Sprint(response.StatusCode, " ", &compact)
}

// order sends `METHOD PATH` to the admin API, and checks that the status and body have all of want.
func (x *site) order(line, body string, want ...string) string {
	x.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	got := x.call(method, x.admin+path, body)
	x.has(line+" "+body, got, want...)
	return got
}

func (x *site) has(what, got string, want ...string) {
	x.t.Helper()
	for _, part := range want {
		if part, unwanted := strings.CutPrefix(part, "not "); strings.Contains(got, part) == unwanted {
			x.t.Errorf("%s returned %s\nhas %q: %v, want %v", what, got, part, unwanted, !unwanted)
		}
	}
}

func (x *site) explain(key string, want ...string) {
	x.t.Helper()
	x.order("GET /v1/explain?key="+url.QueryEscape(key), "", want...)
}

// link returns the URL of a customer's page as JSON.
func (x *site) link(key string) string {
	x.t.Helper()
	var link struct{ URL string }
	made := x.order("PUT /v1/links", fmt.Sprintf(`{"key":%q}`, key), "200 ")
	if err := json.Unmarshal([]byte(made[len("200 "):]), &link); err != nil || link.URL == "" {
		x.t.Fatalf("the link for %s is %s; want a URL", key, made)
	}
	return link.URL + "&format=json"
}

func (x *site) customerPage(key string, want ...string) {
	x.t.Helper()
	x.has("the customer page of "+key, x.call("GET", x.link(key), ""), want...)
}

// behindGateway makes a policy believe the headers of a site's requests.
// gatewayAddress sends the requests of a site. It is private, so a policy without trusted_proxies counts by its headers.
const gatewayAddress = "10.7.0.1"

// behindGateway also trusts the peer of httptest.NewRequest.
const behindGateway = "client_ip: { trusted_proxies: [" + gatewayAddress + ", 192.0.2.1] }\n"
