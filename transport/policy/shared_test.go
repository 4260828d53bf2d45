package policy_test

import (
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

func TestSharedSecrets(t *testing.T) {
	secrets := policy.SharedSecretsOf([]*policy.Policy{doortest.Policy(t, `name: api
attributes:
  api_key: { header: X-Api-Key }
  email: { header: X-Email, secret: true, lower: true }
  org: { header: X-Org }
  session: { cookie: sid }
  user: [{ header: X-User-Id }, { bearer: Authorization }]
rules:
  shared: { key: [api_key, org+email, user, org], limits: 10/1h, shared: true }
  own: { key: [session], limits: 10/1h }
`)})
	hash := func(value string) string { return policy.HashSecret(nil, []byte(value)) }
	for key, want := range map[string]string{
		"api_key=sk_7":           "api_key=" + hash("sk_7"),
		"api_key=a+b/c==":        "api_key=" + hash("a+b/c=="),
		`api_key="a,b"`:          "api_key=" + hash("a,b"),
		`org="a b",email=Ann@ex`: `org="a b",email=` + hash("ann@ex"),
	} {
		if got := secrets.Conceal([]byte(key)); string(got) != want {
			t.Errorf("%s becomes %s, want %s", key, got, want)
		}
	}
	for _, key := range []string{
		"api_key=" + hash("sk_7"), "api_key=?", "api_key=", "api_key", "api_keys=7", "api_key=7,route=a", "api_key=7,a",
		"org=acme", "org=acme,email=" + hash("ann@ex"), "session=7", "user=42", "sk_7",
	} {
		if got := secrets.Conceal([]byte(key)); string(got) != key {
			t.Errorf("%s becomes %s, want it unchanged", key, got)
		}
	}
}
