//go:build e2e

package policies

import (
	"regexp"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A shadow rule denies nobody, and every report of three proxies shows whom it would deny. Unused
// quota accumulates up to a bound, so an infrequent caller may send a larger burst.
func TestShadowRulesAndQuotasThroughProxies(t *testing.T) {
	t.Parallel()
	h := kit.NewWebhookReceiver(t)
	a := startProxiedAPI(t, `
name: shop
client_ip: { trusted_proxies: [private] }
attributes: { customer: { header: X-Customer } }
key: [customer]
rules:
  new:   { match: GET /, limits: 5/1h, shadow: true }
  calls: { match: POST /calls, limits: 3/1h token_bucket burst=5 }
notify: [{ url: `+h.URL+`, at: [would-deny] }]
`, "--notify-private")
	for range 20 {
		a.send(200, "GET /", "X-Customer: 42")
	}
	for range 3 {
		a.send(200, "GET /", "X-Customer: 7")
	}
	admin := "--admin=" + a.Nodes[2].Admin()
	for _, x := range []struct {
		says string
		args []string
	}{
		{`customer=42 .*shadow: would deny`, []string{"top", "--once", admin}},
		{`(?m)^customer=42  shop/new  20 +0 +20 +0 +15 `, []string{"usage", "--denied", admin}},
		{`shop/new +5/1h +5 +0 +denied .*\(shadow`, []string{"explain", "customer=42", admin}},
	} {
		if text, code := kit.Stint(t, x.args...); code != kit.ExitOK || !regexp.MustCompile(x.says).MatchString(text) {
			t.Errorf("stint %v: exit %d\n%s\nwant 0 and a match of %s", x.args, code, text, x.says)
		}
	}
	h.Expect(t, "limit.would-deny customer=42 would-deny")
	for range 5 {
		a.send(200, "POST /calls", "X-Customer: 8")
	}
	if wait := a.wait("POST /calls", "X-Customer: 8"); wait <= 600 || wait > 1200 {
		t.Errorf("Retry-After at three an hour is %d s, want 601 to 1200", wait)
	}
}
