package server

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// A shared rule and a client that uses the same key and window share one counter. Other rules have
// their own.
func TestSharedRule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "api.yaml")
		if err := os.WriteFile(path, []byte(`name: api
attributes: { user: { header: X-User-Id } }
key: [user]
rules:
  exports: { match: POST /exports, limits: 2/1h, shared: true, overrides: [{ key: { user: big }, limits: 3/1h }] }
  own:     { match: GET /exports, limits: 2/1h }
`), 0o600); err != nil {
			t.Fatal(err)
		}
		s := start(t, Config{NoNetwork: true, Policies: []string{path}})
		defer s.Close()
		byPolicy := func(method, user string) transport.Decision {
			t.Helper()
			var plan policy.Plan
			r := request.Request{Method: method, URI: "/exports", Attributes: map[string]string{"user": user}}
			if err := s.Policies()[0].Plan(&r, transport.NewClock().Wall().Now(), &plan); err != nil {
				t.Fatal(err)
			}
			request := transport.Request{Checks: plan.Checks, Deadline: time.Now().Add(time.Minute)}
			s.Check(&request)
			return request.Decisions[0]
		}
		for _, c := range []struct {
			user  string
			limit uint32
		}{{"42", 2}, {"big", 3}} {
			if d := byPolicy("POST", c.user); !d.Allowed || d.Remaining != c.limit-1 {
				t.Errorf("%s: the first export: %+v; want it allowed, with one hit spent", c.user, d)
			}
			if d, err := s.Allow("user="+c.user, "100/1h"); err != nil || d.Remaining != 98 {
				t.Errorf("%s: Allow() = %+v, %v; want 98 remaining", c.user, d, err)
			}
			if d := byPolicy("GET", c.user); d.Remaining != 1 {
				t.Errorf("%s: an unshared rule: %+v; want 1 remaining", c.user, d)
			}
		}
		if d := byPolicy("POST", "42"); d.Allowed {
			t.Errorf("the third hit: %+v; want a denial", d)
		}
	})
}

// A direct check has the secret in plain text, which a shared rule hashes.
func TestSharedRuleWithASecret(t *testing.T) {
	for name, hashKey := range map[string][]byte{"without a hash key": nil, "with one": []byte("a hash key of these tests alone!")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "api.yaml")
				if err := os.WriteFile(path, []byte(`name: api
attributes: { api_key: { header: X-Api-Key } }
rules: { exports: { key: [api_key], limits: 10/1h, shared: true } }
`), 0o600); err != nil {
					t.Fatal(err)
				}
				s := start(t, Config{NoNetwork: true, Policies: []string{path}, HashKey: hashKey})
				defer s.Close()
				var plan policy.Plan
				r := request.Request{Method: "GET", URI: "/", Attributes: map[string]string{"api_key": "sk_7"}}
				if err := s.Policies()[0].Plan(&r, transport.NewClock().Wall().Now(), &plan); err != nil {
					t.Fatal(err)
				}
				passed := 0
				for range 10 {
					byPolicy := transport.Request{Checks: plan.Checks}
					s.Check(&byPolicy)
					direct, err := s.Allow("api_key=sk_7", "10/1h")
					if err != nil {
						t.Fatal(err)
					}
					for _, isAllowed := range []bool{byPolicy.Decisions[0].Allowed, direct.Allowed} {
						if isAllowed {
							passed++
						}
					}
				}
				if passed != 10 {
					t.Errorf("%d requests pass a shared limit of 10", passed)
				}
				rows := s.Usage(t.Context()).Entries
				if len(rows) != 2 || rows[0].Key != string(plan.Checks[0].Key) || rows[1].Key != rows[0].Key {
					t.Errorf("the usage is %+v, want the key %s for the rule and for direct checks", rows, plan.Checks[0].Key)
				}
			})
		})
	}
}
