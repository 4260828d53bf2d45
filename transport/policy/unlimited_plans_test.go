package policy_test

import (
	"testing"

	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestWhatAnUnlimitedPlanSpares(t *testing.T) {
	const head = `name: p
client_ip: { trusted_proxies: [192.0.2.1] }
attributes: { customer: { header: X-Customer }, plan: { header: X-Plan }, email: { json: email } }
key: [customer]
rules:
  enterprise: { when: { plan: enterprise }, limits: unlimited }
`
	const (
		api   = "  api: { match: /v1/, limits: 100/1m }\n"
		quota = "  quota: { limits: 900/1d }\n"
		free  = "  free: { when: { plan: free }, limits: 10/1m }\n"
		login = "  login: { match: POST /login, key: [ip], limits: 5/1m }\n"
	)
	for name, c := range map[string]struct{ rules, request, want string }{
		"a login beside a general limit": {quota + login, "POST /login", "ip=192.0.2.1: login 5/1m"},
		"a login beside a directory":     {api + login, "POST /login", "ip=192.0.2.1: login 5/1m"},
		"a login beside other plans":     {free + "  login: { match: POST /login, limits: 5/1m }\n", "POST /login", "customer=acme: login 5/1m"},
		"a login with a slash":           {quota + "  login: { match: POST /accounts/login/, limits: 5/1m }\n", "POST /accounts/login/", "customer=acme: login 5/1m"},
		"a blocked route":                {"  old: { match: /v0/, limits: blocked }\n", "GET /v0/a", "customer=acme: old blocked"},
		"a rule against scanners":        {"  scanners: { key: [ip], limits: 9/1m, outcomes: 404 }\n", "GET /", "ip=192.0.2.1: scanners 9/1m"},

		"a directory beside a quota":        {api + quota + login, "GET /v1/a", ""},
		"a directory beside another plan":   {api + free + login, "GET /v1/a", ""},
		"a limit for addresses":             {api + login + "  address: { key: [ip], limits: 50/1m }\n", "GET /v1/a", ""},
		"a directory with a lockout":        {login + "  api: { match: /v1/, limits: 100/1m, lockout: 5m }\n", "GET /v1/a", ""},
		"the only limit":                    {"  chat: { match: POST /chat, limits: 5/1m }\n", "POST /chat", ""},
		"a quota that leaves out errors":    {login + "  quota: { limits: 900/1d, outcomes: { not: 5xx } }\n", "GET /", ""},
		"a block of callers without a plan": {free + login + "  unknown: { match: otherwise, key: [ip], limits: blocked }\n", "GET /", ""},
		"a login with the plan's exemption": {quota + "  login: { match: POST /login, limits: 5/1m, exempt: { plan: enterprise } }\n", "POST /login", ""},
	} {
		t.Run(name, func(t *testing.T) {
			request := policytest.NewRequest(t, c.request, "X-Customer: acme", "X-Plan: enterprise")
			policytest.WantPlan(t, policytest.Parse(t, head+c.rules), request, c.want)
		})
	}
}
