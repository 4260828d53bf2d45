package policy_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const callersPolicy = `
name: p
attributes:
  user: { header: X-User-Id }
  seller: { query: seller }
  plan: { header: X-Plan }
  token: { bearer: Authorization }
  email: { json: email, lower: true }
  item: { path: id }
rules:
  all:
    key: [user+seller, user, ip]
    limits: [5/1m, 50/1h]
    overrides:
      - { key: { user: 42 }, limits: 1000/1m }
      - { key: { user: 43 }, limits: unlimited }
      - { key: { user: 44 }, limits: 7/1m, until: 2020-01-01 }
      - { key: { ip: 2001:db8:9::/48 }, limits: 9/1m }
  address: { match: POST /login, key: [ip], limits: 3/1h }
  paid: { when: { plan: paid }, key: [user], limits: 8/1m }
  secret: { key: [token], limits: 4/1m }
  mail: { key: [email], limits: 2/1m, shadow: true }
  item: { match: "/items/{id}", key: [item], limits: 6/1m }
`

// peeked returns the result of PeeksOf as text.
func peeked(p *Policy, caller string) string {
	var all []string
	for _, c := range policytest.PeeksOf(p, caller, policytest.Now) {
		s := fmt.Sprintf("%s: %s %s", c.Key, c.Limits[0].Rule, c.Limits[0].Text)
		if c.Limits[0].Shadow {
			s += " shadow"
		}
		all = append(all, s)
	}
	return strings.Join(all, "; ")
}

func TestPeeksOfACaller(t *testing.T) {
	p := policytest.Parse(t, callersPolicy)
	for typed, want := range map[string]string{
		"user=7":                        "user=7: all 5/1m; user=7: all 50/1h; user=7: paid 8/1m",
		"user=42":                       "user=42: all 1000/1m; user=42: all 50/1h; user=42: paid 8/1m",
		"user=43":                       "user=43: all unlimited; user=43: paid 8/1m",
		"user=44":                       "user=44: all 5/1m; user=44: all 50/1h; user=44: paid 8/1m",
		"user=7,plan=free":              "user=7: all 5/1m; user=7: all 50/1h",
		"user=7,seller=1":               "user=7,seller=1: all 5/1m; user=7,seller=1: all 50/1h; user=7: paid 8/1m",
		"seller=1,user=7":               "user=7,seller=1: all 5/1m; user=7,seller=1: all 50/1h; user=7: paid 8/1m",
		"user=42,seller=1":              "user=42,seller=1: all 1000/1m; user=42,seller=1: all 50/1h; user=42: paid 8/1m",
		"ip=192.0.2.1":                  "ip=192.0.2.1: all 5/1m; ip=192.0.2.1: all 50/1h; ip=192.0.2.1: address 3/1h",
		"192.0.2.1":                     "ip=192.0.2.1: all 5/1m; ip=192.0.2.1: all 50/1h; ip=192.0.2.1: address 3/1h",
		"ip=::ffff:192.0.2.1":           "ip=192.0.2.1: all 5/1m; ip=192.0.2.1: all 50/1h; ip=192.0.2.1: address 3/1h",
		"ip=2001:db8:8::1":              "ip=2001:db8:8::/64: all 5/1m; ip=2001:db8:8::/64: all 50/1h; ip=2001:db8:8::/64: address 3/1h",
		"ip=2001:db8:9::1":              "ip=2001:db8:9::/64: all 9/1m; ip=2001:db8:9::/64: all 50/1h; ip=2001:db8:9::/64: address 3/1h",
		"ip=2001:DB8:9:0::/64":          "ip=2001:db8:9::/64: all 9/1m; ip=2001:db8:9::/64: all 50/1h; ip=2001:db8:9::/64: address 3/1h",
		"user=7,ip=192.0.2.1":           "user=7: all 5/1m; user=7: all 50/1h; ip=192.0.2.1: address 3/1h; user=7: paid 8/1m",
		"User=7":                        "user=7: all 5/1m; user=7: all 50/1h; user=7: paid 8/1m",
		"user=a b,c=d":                  `user="a b,c=d": all 5/1m; user="a b,c=d": all 50/1h; user="a b,c=d": paid 8/1m`,
		`user="a b",seller=1`:           `user="a b",seller=1: all 5/1m; user="a b",seller=1: all 50/1h; user="a b": paid 8/1m`,
		"email=Ann@Example.com":         "email=ann@example.com: mail 2/1m shadow",
		"item=9":                        "item=9: item 6/1m",
		"token=s3cret":                  "token=sha256:1ec1c26b50d5d3c5: secret 4/1m",
		"seller=1":                      "",
		"token=sha256:1ec1c26b50d5d3c5": "token=sha256:1ec1c26b50d5d3c5: secret 4/1m",
	} {
		if got := peeked(p, typed); got != want {
			t.Errorf("%s:\n     %s\nwant %s", typed, got, want)
		}
	}
	// Text that is not a caller, such as the hash of a long key, is a raw key that any rule may
	// have counted.
	for _, typed := range []string{"account:42", "sha256:1ec1c26b50d5d3c5", "colour=red", "user"} {
		if got := policytest.PeeksOf(p, typed, policytest.Now); len(got) != 7 || string(got[0].Key) != typed {
			t.Errorf("PeeksOf(%s) = %s, want 7 peeks with that key", typed, peeked(p, typed))
		}
	}
}

// A key that `stint policy key` prints is a caller, and stands for itself.
func TestKeysAreCallers(t *testing.T) {
	p := policytest.Parse(t, callersPolicy)
	long := strings.Repeat("x", caller.MaxPart+1)
	for _, o := range []dryrun.TryOptions{
		{URL: "/", From: netip.MustParseAddr("2001:db8:8::1")}, {URL: "/"},
		{URL: "/?seller=a%2cuser%3d%22b%22%5c%0a", Header: http.Header{"X-User-Id": {`a",b=\x41` + "\u202e\x7fé"}, "Authorization": {"Bearer s3cret"}}},
		{URL: "/items/7%2c8", Header: http.Header{"X-User-Id": {long}}},
	} {
		o.Now = time.UnixMicro(int64(policytest.Now))
		var out bytes.Buffer
		if err := dryrun.Keys(p, o, &out); err != nil {
			t.Fatal(err)
		}
		for key := range strings.Lines(out.String()) {
			key = strings.TrimSuffix(key, "\n")
			if key[0] == '#' {
				continue
			}
			peeks := policytest.PeeksOf(p, key, policytest.Now)
			if len(peeks) == 0 || string(peeks[0].Key) != key {
				t.Errorf("PeeksOf(%q) = %s, want the same key", key, peeked(p, key))
			}
		}
	}
}

func FuzzPeeks(f *testing.F) {
	p := policytest.Parse(f, callersPolicy)
	for _, s := range []string{"user=7", `user="\x`, `user="a",`, "ip=::/0", "ip=", "=", ",", `token="s",email=`} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, caller string) {
		for _, c := range policytest.PeeksOf(p, caller, bucket.Instant(0)) {
			if again := policytest.PeeksOf(p, string(c.Key), 0); len(again) == 0 {
				t.Errorf("%q is counted by %q, and that by nothing", caller, c.Key)
			}
		}
	})
}
