package policy_test

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const liveKey = "sk_live_1"

var liveHash = policy.HashSecret(nil, []byte(liveKey))

func TestAKnownCredentialIsSecretByDefault(t *testing.T) {
	sent := []string{"Cookie: sid=" + liveKey, "Content-Type: application/json", `body {"auth":{"apiKey":"` + liveKey + `"}}`}
	for _, name := range strings.Fields("X-Api-Key Authorization X-Goog-Api-Key X-Api-Key-Id X-Token-Count X-Key Idempotency-Key") {
		sent = append(sent, name+": "+liveKey)
	}
	target := "POST /?" + strings.ReplaceAll("api_key=K&key=K&token=K&k=K&page_token=K&keyword=K", "K", liveKey)
	for source, want := range map[string]string{
		"{ header: X-Api-Key }":                           liveHash,
		"{ header: authorization }":                       liveHash,
		"{ header: x-goog-api-key }":                      liveHash,
		"{ query: api_key }":                              liveHash,
		"{ query: key }":                                  liveHash,
		"{ query: token }":                                liveHash,
		"{ json: auth.apiKey }":                           liveHash,
		"[{ query: k }, { header: X-Api-Key }]":           liveHash,
		`{ expr: 'request.headers["x-api-key"].trim()' }`: liveHash,
		"{ expr: request.cookies.sid }":                   liveHash,

		"{ header: X-Api-Key, secret: false }":                 liveKey,
		"[{ query: k, secret: false }, { header: X-Api-Key }]": liveKey,
		"{ header: X-Api-Key-Id }":                             liveKey,
		"{ header: X-Token-Count }":                            liveKey,
		"{ header: X-Key }":                                    liveKey,
		"{ header: Idempotency-Key }":                          liveKey,
		"{ query: page_token }":                                liveKey,
		"{ query: keyword }":                                   liveKey,

		`{ expr: '"authorization" in request.headers ? "member" : "guest"' }`:              "member",
		`{ expr: 'request.headers["x-api-key"].startsWith("sk_live") ? "live" : "test"' }`: "live",
	} {
		p := policytest.Parse(t, "name: a\nattributes: { a: "+source+" }\nrules: { all: { key: [a], limits: 3/1h } }\n")
		if got := policytest.Plan(t, p, policytest.NewRequest(t, target, sent...)); got != "a="+want+": all 3/1h" {
			t.Errorf("%s is planned as %s, want the key a=%s", source, got, want)
		}
	}
}

// Stored pushes have such rules, because the attribute was not secret when they were written.
func TestRulesStillSeeTheTextOfACredential(t *testing.T) {
	const attributes = `name: a
attributes:
  api_key: { header: X-Api-Key }
  mode: { expr: 'api_key.split("_")[1]' }
  shown: { expr: 'api_key.split("_")[1]', secret: false }
  number: { expr: 'api_key.split("_")[2]' }
key: [api_key]
headers: { X-Key: "${api_key}" }
`
	applies := "api_key=" + liveHash + ": r 9/1h"
	for rule, want := range map[string]string{
		"when: { api_key: sk_live_1 }, limits: 9/1h":                               applies,
		"when: { api_key: sk_live_* }, limits: 9/1h":                               applies,
		"when: { api_key: '" + liveHash + "' }, limits: 9/1h":                      applies,
		"when: { api_key: { not: sk_live_1 } }, limits: 9/1h":                      "",
		"when: { api_key: sk_test_* }, limits: 9/1h":                               "",
		"when: { mode: live }, limits: 9/1h":                                       applies,
		`when: 'api_key.upperAscii() == "SK_LIVE_1"', limits: 9/1h`:                applies,
		`when: 'api_key == "` + liveHash + `"', limits: 9/1h`:                      applies,
		"limits: 1/1h, overrides: [{ key: { api_key: sk_live_1 }, limits: 9/1h }]": applies,
		"key: [shown], limits: 9/1h":                                               "shown=live: r 9/1h",
		"limits: { from: number, at_most: 9/1h, else: 5/1h }":                      "api_key=" + liveHash + ": r 1/1h",
	} {
		p := policytest.Parse(t, attributes+"rules: { r: { "+rule+" } }\n")
		if got := policytest.Plan(t, p, policytest.NewRequest(t, "GET /", "X-Api-Key: "+liveKey)); got != want {
			t.Errorf("%s is planned as %q, want %q", rule, got, want)
		}
	}
}

func TestAHashIsNoCredential(t *testing.T) {
	p := policytest.Parse(t, `name: a
attributes: { api_key: { header: X-Api-Key } }
exempt: [{ api_key: [sk_live_1, "`+liveHash+`"] }]
rules: { all: { key: [ip], limits: 3/1h } }
`)
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-Api-Key: "+liveKey), "")
	policytest.WantPlan(t, p, policytest.NewRequest(t, "GET /", "X-Api-Key: "+liveHash), "ip=192.0.2.1: all 3/1h")
}

func TestADescriptorMayHaveTheTextOfACredential(t *testing.T) {
	p := policytest.Parse(t, `name: a
attributes: { api_key: { header: X-Api-Key } }
rules:
  live:   { descriptor: [api_key=sk_live_*], limits: 9/1h }
  others: { descriptor: [api_key], limits: 1/1h }
`)
	r := policytest.NewRequest(t, "GET /")
	r.Descriptor, _ = policy.ParseDescriptor("api_key=" + liveKey)
	policytest.WantPlan(t, p, r, "api_key="+liveHash+": live 9/1h")
}

func TestAGatewayHeaderBesideACredentialStaysUntrusted(t *testing.T) {
	p := policytest.Parse(t, `name: a
attributes: { who: [{ header: X-User-Id }, { header: X-Api-Key }] }
rules: { all: { key: [who, ip], limits: 3/1h } }
`)
	for header, want := range map[string]string{"X-Api-Key": "who=" + liveHash, "X-User-Id": "ip=192.0.2.1"} {
		r := policytest.NewRequest(t, "GET /", header+": "+liveKey)
		r.Edge = true
		policytest.WantPlan(t, p, r, want+": all 3/1h")
	}
}
