package proxy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// A gateway header raises limits only if a trusted proxy sent it. The callers of this test come
// from 127.0.0.1.
func TestSpoofedHeadersRaiseNoLimit(t *testing.T) {
	const attributes = "attributes: { plan: { header: X-Plan }, user: { header: X-User }, key: { header: X-Api-Key, secret: true } }\n"
	const unnamed, nobody, another, trusted = "", "client_ip: { trusted_proxies: [] }\n", "client_ip: { trusted_proxies: [10.0.0.7] }\n", "client_ip: { trusted_proxies: [private] }\n"
	const all = 12
	for _, c := range []struct{ name, rules, header string }{
		{"a larger limit", "{ free: { when: { plan: { not: big } }, limits: 3/1h }, big: { when: { plan: big }, limits: 99/1h } }", "X-Plan: big"},
		{"no limit", "{ free: { limits: 3/1h }, big: { when: { plan: big }, limits: unlimited } }", "X-Plan: big"},
		{"an exemption", "{ free: { limits: 3/1h, exempt: { plan: big } } }", "X-Plan: big"},
		{"a lower cost", "{ free: { limits: 30/1h, cost: { header: X-Size, default: 10 } } }", "X-Size: 1"},
		{"another rule instead", "{ big: { when: { plan: big }, limits: 99/1h }, free: { match: otherwise, limits: 3/1h } }", "X-Plan: big"},
		{"a fresh budget", "{ free: { key: [user, ip], limits: 3/1h } }", "X-User: N"},
		{"another's limit", "{ free: { key: [user], limits: 3/1h, overrides: [{ key: { user: big }, limits: 99/1h }] } }", "X-User: big"},
		{"a key that the API verifies", "{ free: { key: [key, ip], limits: 3/1h } }", "X-Api-Key: N"},
	} {
		for client, want := range map[string]int{unnamed: 3, nobody: 3, another: 3, trusted: all} {
			switch {
			case client == unnamed && (c.name == "a fresh budget" || c.name == "another's limit"), c.name == "a key that the API verifies":
				want = all
			}
			s := newSite(t, client+attributes+"rules: "+c.rules, func(http.ResponseWriter, *http.Request) {})
			passed := 0
			for i := range all {
				name, value, _ := strings.Cut(c.header, ": ")
				if resp, _ := s.send(t, "GET /", nil, name, strings.Replace(value, "N", fmt.Sprint(i), 1)); resp.StatusCode == http.StatusOK {
					passed++
				}
			}
			if passed != want {
				t.Errorf("%s, %q: %d of %d passed, not %d", c.name, client, passed, all, want)
			}
		}
	}
}
