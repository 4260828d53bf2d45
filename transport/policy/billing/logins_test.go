package billing_test

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/billing"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func TestWhichRulesLimitLogins(t *testing.T) {
	const email = "[{ json: email, lower: true, secret: true }, { form: email, lower: true, secret: true }]"
	const basic = "{ basic: Authorization, lower: true, secret: true }"
	for _, c := range []struct {
		name, rules string
		want        bool
	}{
		{email, "r: { match: POST /login, key: [name+ip, ip], limits: [5/15m, 20/1d] }", true},
		{email, "r: { match: POST /login, key: [name], limits: 20/30d distinct ip }", true},
		{email, "r: { match: [POST /users/sign_in, POST /accounts/login/, POST /wp-login.php], key: [name], limits: 5/15m }", true},
		{"{ query: email, lower: true, secret: true }", "r: { match: POST /login, key: [name], limits: 20/1d }", true},
		{basic, "r: { key: [name+ip], limits: 5/15m, outcomes: { count: 401, reserve: false } }", true},
		{email, "r: { match: POST /auth, key: [name], limits: 5/15m, outcomes: { not: 2xx } }", true},

		{basic, "r: { key: [name], limits: 10000/1d }", false},
		{basic, "r: { key: [name], limits: 10000/1d, lockout: 1h }", false},
		{basic, "r: { key: [name], limits: 10000/1d, outcomes: { not: 5xx } }", false},
		{basic, "r: { key: [name], limits: 10000/1d, outcomes: { count: 201 } }", false},
		{basic, "r: { key: [name], limits: 10000/1d }, guesses: { match: POST /login, key: [name], limits: 5/15m }", false},
		{basic, "r: { key: [name+ip], limits: 10000/1d }", false},
		{basic, "r: { match: [POST /login, /api/], key: [name], limits: 10000/1d }", false},
		{basic, "r: { match: GET /logins, key: [name], limits: 10000/1d }", false},
		{basic, "r: { match: POST /login/reports, key: [name], limits: 10000/1d }", false},
		{email, "r: { match: POST /verify, key: [name], limits: 100/1d }", false},

		{email, "r: { match: POST /login, key: [ip], limits: 5/15m }, other: { key: [name], limits: 5/15m }", false},
		{email, "r: { match: POST /login, key: [user, name], limits: 5/15m }", false},
		{email, "r: { match: POST /login, key: [name], limits: 1000/month fixed_window }", false},
		{email, "r: { match: POST /login, key: [name], limits: 50/15m, cost: 3 }", false},
		{email, "r: { match: POST /login, key: [name], limits: 5/15m }, quota: { key: [name], limits: 1000/month fixed_window }", false},
		{"{ query: api_key, secret: true }", "r: { match: POST /login, key: [name], limits: 5/15m }", false},
		{"{ json: customer, lower: true }", "r: { match: POST /login, key: [name], limits: 5/15m }", false},
		{"{ header: X-Email, lower: true, secret: true }", "r: { match: POST /login, key: [name], limits: 5/15m }", false},
	} {
		source := "name: t\nattributes: { user: { header: X-User }, name: " + c.name + " }\nrules: { " + c.rules + " }"
		policies, problems := policy.ParseAll(time.Now(), []yamlfile.File{{Name: "a.yaml", Src: []byte(source)}})
		if problems.Err() {
			t.Fatal(problems)
		}
		if got := billing.LimitsLogins(policies[0], "r"); got != c.want {
			t.Errorf("LimitsLogins() = %v, want %v, for\n%s", got, c.want, source)
		}
	}
}
