package forwardauth

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/testing/doortest"
)

const chat = `
name: chat
client_ip: { trusted_proxies: [private] }
key: [ip]
exempt: [GET /healthz, OPTIONS /, { ip: 203.0.113.0/24 }]
rules:
  requests: { limits: 5/1m }
  tokens: { match: /chat, cost: { header: X-Cost }, limits: 100/1m }
headers: { X-Left: "${remaining}" }
denied: { body: "${rule}" }
`

// A request spends its cost under every rule, or nothing. Rendering the denial spends nothing either.
func TestCosts(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: doortest.Policies(t, chat)})
	a := append(nginx("/chat", "192.0.2.1"), "X-Cost: 40")
	expect(t, callAuth(t, d, "", a...), 200, "4", "", "")
	expect(t, callAuth(t, d, "", a...), 200, "3", "", "")
	expect(t, callAuth(t, d, "", a...), 429, "20", "59", "tokens")
	expect(t, callAuth(t, d, "?denial=1", a...), 429, "20", "59", "tokens")
	expect(t, callAuth(t, d, "?denial=1", append(nginx("/chat", "192.0.2.1"), "X-Cost: 20")...), 429, "-", "1", "-")
	var spent int64
	for _, n := range c.Spent {
		spent += n
	}
	if spent != 2+80 {
		t.Errorf("%d hits spent, want 82: %v", spent, c.Spent)
	}
}

func TestExemptRequestsHaveNoHeaders(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: doortest.Policies(t, chat)})
	for range 9 {
		for _, r := range [][]string{nginx("/healthz", "192.0.2.1"), nginx("/chat", "203.0.113.9"), {"X-Forwarded-Method: OPTIONS", "X-Forwarded-Uri: /chat"}} {
			expect(t, callAuth(t, d, "", r...), 200, "", "", "")
		}
	}
	if len(c.Batches) > 0 {
		t.Errorf("the Checker got %+v, want nothing", c.Batches)
	}
}

func TestSizeFromTheProxy(t *testing.T) {
	const uploads = "name: up\nkey: [ip]\nrules: { up: { limits: 9000/1h, cost: { expr: request.size + 1, default: 7, max: 5000 } } }\n"
	for _, c := range []struct {
		method, query, header string
		cost                  int64
	}{
		{"PUT", "?size=2048", "", 2049},
		{"PUT", "", "", 7},
		{"GET", "?size=", "", 1},
		{"DELETE", "?size=chunked", "", 5000},
		{"PUT", "?size=", "", 5000},
		{"PUT", "?size=-4", "", 5000},
		{"PUT", "?size=20", "Content-Encoding: gzip", 5000},
	} {
		counter := doortest.New()
		var log bytes.Buffer
		d := New(Config{Checker: counter, Policies: doortest.Policies(t, uploads), Log: slog.New(slog.NewTextHandler(&log, nil))})
		headers := []string{"X-Forwarded-Method: " + c.method, "X-Forwarded-Uri: /"}
		if c.header != "" {
			headers = append(headers, c.header)
		}
		callAuth(t, d, c.query, headers...)
		if got := counter.Batches[0][0].Hits; got != c.cost {
			t.Errorf("%s with %q and %q costs %d, want %d", c.method, c.query, c.header, got, c.cost)
		}
		callAuth(t, d, c.query, headers...)
		if (strings.Count(log.String(), "add size=") == 1) != (c.query == "") {
			t.Errorf("with %q the log is %q; want one warning if the size is missing", c.query, log.String())
		}
	}
}

func TestTheLogNamesAConcurrencyLimitThatIsNotEnforced(t *testing.T) {
	const rules = `name: api
key: [ip]
rules:
  exports: { match: /exports, limits: 1 concurrent max=1m }
  chosen:  { match: /chosen, limits: 1 concurrent max=1m, failure_mode: allow }
  all:     { limits: 9/1m }
`
	for path, want := range map[string]int{"/exports": 1, "/chosen": 0, "/other": 0} {
		var log bytes.Buffer
		d := New(Config{Checker: doortest.New(), Policies: doortest.Policies(t, rules), Log: slog.New(slog.NewTextHandler(&log, nil))})
		for range 2 {
			callAuth(t, d, "", get(path, "192.0.2.1")...)
		}
		if got := strings.Count(log.String(), "rules=[exports]"); got != want || (want == 0 && log.Len() > 0) {
			t.Errorf("after two requests for %s, the log is %q, want %d warnings", path, log.String(), want)
		}
	}
}
