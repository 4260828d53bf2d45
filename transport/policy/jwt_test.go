package policy_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const plansByClaim = `name: api
client_ip: { trusted_proxies: [] }
` + policytest.Issuer + `attributes:
  user: { claim: sub }
  plan: { claim: org.plan }
  groups: { claim: groups, lower: true }
key: [user, ip]
exempt: [{ groups: staff }]
rules:
  pro:    { when: { plan: pro }, limits: 9/1m }
  rest:   { when: { plan: { not: pro } }, limits: 2/1m }
  export: { match: /export, key: [user], limits: 1/1m }
`

func TestClaimsIdentifyCallers(t *testing.T) {
	p := policytest.ParseWithKeys(t, plansByClaim)
	const (
		pro       = `{"sub":"ann","org":{"plan":"pro"},"groups":["a"]}`
		anonymous = "ip=192.0.2.1: rest 2/1m"
		unclear   = "ip=192.0.2.1: pro 9/1m, rest 2/1m; user=?: export 1/1m"
	)
	for name, c := range map[string]struct {
		headers []string
		want    string
	}{
		"valid":            {[]string{policytest.BearerWith(t, pro)}, "user=ann: pro 9/1m, export 1/1m"},
		"no token":         {nil, anonymous},
		"an API key":       {[]string{"Authorization: Bearer sk_1"}, anonymous},
		"forged":           {[]string{"Authorization: Bearer " + policytest.SignedToken(t, policytest.ForgersKey, "k1", pro)}, anonymous},
		"expired":          {[]string{policytest.BearerWith(t, `{"sub":"ann","exp":1}`)}, anonymous},
		"just expired":     {[]string{policytest.BearerWith(t, fmt.Sprintf(`{"sub":"ann","exp":%d}`, policytest.Now/1e6-299))}, "user=ann: rest 2/1m, export 1/1m"},
		"two tokens":       {[]string{policytest.BearerWith(t, pro), policytest.BearerWith(t, `{"sub":"bob"}`)}, unclear},
		"an exempt group":  {[]string{policytest.BearerWith(t, `{"sub":"ann","groups":["x","Staff"]}`)}, ""},
		"a similar group":  {[]string{policytest.BearerWith(t, `{"sub":"ann","groups":["former staff"]}`)}, "user=ann: rest 2/1m, export 1/1m"},
		"a missing claim":  {[]string{policytest.BearerWith(t, `{"org":{"plan":"pro"}}`)}, "ip=192.0.2.1: pro 9/1m"},
		"a numeric caller": {[]string{policytest.BearerWith(t, `{"sub":42}`)}, "user=42: rest 2/1m, export 1/1m"},
	} {
		t.Run(name, func(t *testing.T) {
			r := policytest.NewRequest(t, "GET /export?sub=eve&groups=staff", c.headers...)
			r.Edge = true
			policytest.WantPlan(t, p, r, c.want)
		})
	}
	if stats := p.TokenStats(); stats["valid"] != 6 || stats["bad-signature"] != 1 || stats["unreadable"] != 1 {
		t.Errorf("TokenStats() = %v, want 6 valid, 1 bad-signature and 1 unreadable", stats)
	}
}

func TestTokensInHeadersCookiesAndAttributes(t *testing.T) {
	p := policytest.ParseWithKeys(t, `name: api
jwt:
  - { issuer: id, audience: api, jwks_file: jwks.json, header: x-token }
  - { issuer: id, audience: api, jwks_file: jwks.json, cookie: session }
  - { issuer: id, audience: api, jwks_file: jwks.json, query: access_token }
attributes: { user: { claim: sub } }
rules: { all: { key: [user], limits: 1/1m } }
`)
	token := policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"ann"}`)
	const ann = "user=ann: all 1/1m"
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-Token: "+token), ann)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-Token: a.b.c", "Cookie: a=b; session="+token), ann)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "Authorization: Bearer "+token), "")
	policytest.WantPlan(t, p, &request.Request{Attributes: map[string]string{"x-token": "Bearer " + token}}, ann)
	policytest.WantPlan(t, p, &request.Request{Attributes: map[string]string{"cookie": "session=" + token}}, ann)
	policytest.WantPlan(t, p, &request.Request{Attributes: map[string]string{"user": "bob", "x-token": token}}, "user=bob: all 1/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /?access_token="+token), ann)
	policytest.WantPlan(t, p, &request.Request{URI: "/?a=b&access_token=" + token}, ann)
	if sources := p.Sources(); len(sources) != 3 || sources[0].Header != "X-Token" || sources[1].Header != "Cookie" {
		t.Errorf("Sources() = %+v, want the headers X-Token and Cookie", sources)
	}
}

func TestListsInExpressions(t *testing.T) {
	p := policytest.ParseWithKeys(t, "name: api\n"+policytest.Issuer+`attributes: { groups: { claim: groups } }
rules: { all: { when: '"admin" in groups.split(" ")', key: everyone, limits: 1/1m } }
`)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", policytest.BearerWith(t, `{"groups":["b","admin"]}`)), "everyone: all 1/1m")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", policytest.BearerWith(t, `{"groups":["not admin"]}`)), "")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /"), "")
}

func TestCachedTokenDoesNotAllocate(t *testing.T) {
	p := policytest.ParseWithKeys(t, plansByClaim)
	r := policytest.NewRequest(t, "GET /", policytest.BearerWith(t, `{"sub":"ann","groups":["a","b"]}`))
	var plan Plan
	if n := testing.AllocsPerRun(100, func() { _ = p.Plan(r, policytest.Now, &plan) }); n != 0 {
		t.Errorf("Plan with a cached token allocates %v times, want 0", n)
	}
}

func TestDryRunsSayWhyATokenHasNoClaims(t *testing.T) {
	p := policytest.ParseWithKeys(t, plansByClaim)
	withToken := func(token string) dryrun.TryOptions {
		return dryrun.TryOptions{Header: http.Header{"Authorization": {"Bearer " + token}}}
	}
	for want, o := range map[string]dryrun.TryOptions{
		"no token in header Authorization":                                            {},
		"header Authorization: valid":                                                 withToken(policytest.SignedToken(t, policytest.IssuersKey, "k1", `{}`)),
		"bad-signature: its signature does not":                                       withToken(policytest.SignedToken(t, policytest.ForgersKey, "k1", `{}`)),
		"keys, so failure_mode applies":                                               withToken(policytest.SignedToken(t, policytest.ForgersKey, "k2", `{}`)),
		"have passed, so all claims are absent":                                       withToken(policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"exp":1}`)),
		`it has iss "other" and aud "a b"; the policy expects iss "id" and aud "api"`: withToken(policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"iss":"other","aud":["a","b"]}`)),

		"the given claims stand for a valid tok": {Claims: []byte(`{"sub":"ann"}`)},
	} {
		o.URL, o.Now = "/", time.UnixMicro(int64(policytest.Now))
		var explained, tried bytes.Buffer
		if err := dryrun.Explain(p, o, &explained); err != nil || !strings.Contains(explained.String(), want) {
			t.Errorf("Explain returned %v and wrote:\n%s\nwant %q", err, &explained, want)
		}
		if err := dryrun.Try(p, o, &tried); err != nil || !strings.Contains(tried.String(), want) {
			t.Errorf("Try returned %v and wrote:\n%s\nwant %q", err, &tried, want)
		}
	}
	if err := dryrun.Try(p, dryrun.TryOptions{URL: "/", Claims: []byte("sub=ann")}, new(bytes.Buffer)); err == nil {
		t.Error("Try with claims that are not JSON succeeded, want an error")
	}
}

func TestTestFilesTakeClaimsAndTokens(t *testing.T) {
	header := `{ Authorization: "Bearer ` + policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"ann","org":{"plan":"pro"}}`) + `" }`
	tests, problems := dryrun.ParseTests(policytest.ParseWithKeys(t, plansByClaim), yamlfile.File{Name: "t.yaml", Src: []byte(`start: 2021-02-01T16:30
tests:
  claims and a token are one caller, until the token expires:
    - { request: /, claims: { sub: ann, org: { plan: pro } }, times: 4, expect: { allowed: 4, rules: [pro] } }
    - { request: /, headers: ` + header + `, times: 9, expect: { allowed: 5 } }
    - { request: /, headers: ` + header + `, after: 1h5m, times: 9, expect: { allowed: 2, rule: rest } }
`)})
	if tests == nil {
		t.Fatal(problems)
	}
	var out bytes.Buffer
	if failed, err := tests.Run(&out); failed > 0 || err != nil {
		t.Errorf("Run returned %v and wrote:\n%s", err, &out)
	}
}

func TestJWTMessages(t *testing.T) {
	const rest = "attributes: { user: { claim: sub } }\n"
	for want, src := range map[string]string{
		"claim needs a jwt section":                  rest,
		"audience is missing":                        `jwt: [{ issuer: "https://a/" }]` + "\n" + rest,
		"issuer is missing":                          "jwt: [{ audience: a }]\n" + rest,
		"keys cannot be discovered":                  "jwt: [{ issuer: a, audience: a }]\n" + rest,
		"jwks_url must be an http or https URL":      "jwt: [{ issuer: a, audience: a, jwks_url: /keys }]\n" + rest,
		"jwks_url is redacted":                       `jwt: [{ issuer: a, audience: a, jwks_url: "https://a/…" }]` + "\n" + rest,
		"fetched without TLS":                        `jwt: [{ issuer: "http://a/", audience: a }]` + "\n" + rest,
		"cannot read file":                           "jwt: [{ issuer: a, audience: a, jwks_file: ../jwks.json }]\n" + rest,
		"secret_file cannot be combined with jwks_f": "jwt: [{ issuer: a, audience: a, jwks_file: jwks.json, secret_file: s }]\n" + rest,
		"cookie cannot be combined with header":      "jwt: [{ issuer: a, audience: a, secret_file: s, header: A, cookie: b }]\n" + rest,
		"must be one of HS256":                       "jwt: [{ issuer: a, audience: a, secret_file: s, algorithm: RS256 }]\n" + rest,
		"appears twice":                              "jwt: [&a { issuer: a, audience: a, secret_file: s }, *a]\n" + rest,
		"different issuers share their counters":     `jwt: [{ issuer: "https://a", audience: a }, { issuer: "https://b", audience: a }]` + "\n" + rest,
		"compared literally":                         `jwt: [{ issuer: "https://a/{tid}", audience: a }]` + "\n" + rest,
		"issuer is not a URL":                        `jwt: [{ issuer: "*", audience: a }]` + "\n" + rest,
		"another customer of the provider":           `jwt: [{ issuer: "*", audience: "*", jwks_url: "https://a/" }]` + "\n" + rest,
		"count by issuer+user":                       `jwt: [{ issuer: "https://a/{tenantid}", audience: a }]` + "\n" + rest,
		"from 0s to 24h":                             "jwt: [{ issuer: a, audience: a, secret_file: s, leeway: -1s }]\n" + rest,
		"signer must be the ARN":                     "jwt: [{ issuer: a, audience: a, signer: b }]\n" + rest,
		"any of them can sign":                       `jwt: [{ issuer: a, audience: a, jwks_url: "https://a/{kid}" }]` + "\n" + rest,
		"counts only by claims":                      policytest.Issuer + rest,
		"jwt has no effect":                          policytest.Issuer + "attributes: { user: { header: X-User } }\n",
	} {
		_, problems := Parse("p.yaml", []byte("name: a\n"+src+"rules: { all: { key: [user], limits: 1/1m } }\n"))
		if strings.Contains(src, "jwks_file: jwks.json") {
			_, problems = policytest.ParseAllWithKeys("name: a\n"+src+"rules: { all: { key: [user], limits: 1/1m } }\n", policytest.KeySetOf(policytest.IssuersKey))
		}
		if got := policytest.ProblemsText(problems); !strings.Contains(got, want) {
			t.Errorf("%s\nhas the problems:\n%s\nwant %q", src, got, want)
		}
	}
	if _, problems := policytest.ParseAllWithKeys(strings.Replace(plansByClaim, "key: [user], ", "", 1), policytest.KeySetOf(policytest.IssuersKey)); problems.Count(yamlfile.Warning) > 0 {
		t.Errorf("a policy that counts by claims has warnings, want none:\n%s", policytest.ProblemsText(problems))
	}
}

func TestKeySetWithASecretIsRejected(t *testing.T) {
	_, problems := policytest.ParseAllWithKeys(plansByClaim, `{"keys":[{"kty":"oct","k":"c2VjcmV0LW1hcmtlcg"}]}`)
	if got := policytest.ProblemsText(problems); !problems.Err() || strings.Contains(got, "c2VjcmV0") {
		t.Errorf("the problems are:\n%s\nwant an error that does not quote the secret", got)
	}
}

func TestJWTCountsForTheDigest(t *testing.T) {
	was := policytest.ParseWithKeys(t, plansByClaim).Digest()
	for _, c := range [][2]string{
		{"issuer: id", "issuer: other"},
		{"audience: api", "audience: [api, web]"},
		{"audience: api", "audience: api, cookie: s"},
		{"audience: api", "audience: api, header: X-Token"},
		{"audience: api", "audience: api, algorithm: PS256"},
		{"audience: api", "audience: api, leeway: 1m"},
		{"audience: api", "audience: api, query: t"},
		{"claim: sub", "claim: oid"},
	} {
		if policytest.ParseWithKeys(t, strings.Replace(plansByClaim, c[0], c[1], 1)).Digest() == was {
			t.Errorf("%q for %q does not change the digest", c[1], c[0])
		}
	}
	if rotated, _ := policytest.ParseAllWithKeys(plansByClaim, policytest.KeySetOf(policytest.ForgersKey)); rotated[0].Digest() == was {
		t.Error("another key in jwks_file does not change the digest")
	}
	defaults := strings.Replace(plansByClaim, "audience: api", "audience: [api], header: authorization, algorithm: RS256, leeway: 300s", 1)
	if policytest.ParseWithKeys(t, defaults).Digest() != was {
		t.Error("explicit defaults change the digest")
	}
}

func TestALoadBalancerHasDefaults(t *testing.T) {
	p := policytest.Parse(t, `name: api
jwt: [{ issuer: id, audience: app, signer: "arn:aws:elasticloadbalancing:eu-west-1:123456789012:loadbalancer/app/web/1" }]
attributes: { user: { claim: sub } }
rules: { all: { key: [user, ip], limits: 1/1m } }
`)
	const want = "in header X-Amzn-Oidc-Data, with keys from https://public-keys.auth.elb.eu-west-1.amazonaws.com"
	if got := summary.Of(p); !strings.Contains(got, want+"\n") {
		t.Errorf("the summary is %q, want a line that ends in %q", got, want)
	}
}
