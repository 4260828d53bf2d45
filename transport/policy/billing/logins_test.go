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
	for _, c := range []struct {
		name, rules string
		want        bool
	}{
		{email, "r: { key: [name+ip, ip], limits: [5/15m, 20/1d] }", true},
		{email, "r: { key: [name], limits: 20/30d distinct ip }", true},
		{"{ query: email, lower: true, secret: true }", "r: { key: [name], limits: 20/1d }", true},
		{"{ basic: Authorization, lower: true, secret: true }", "r: { key: [name+ip], limits: 5/15m }", true},

		{email, "r: { key: [ip], limits: 5/15m }, other: { key: [name], limits: 5/15m }", false},
		{email, "r: { key: [user, name], limits: 5/15m }", false},
		{email, "r: { key: [name], limits: 1000/month fixed_window }", false},
		{email, "r: { key: [name], limits: 50/15m, cost: 3 }", false},
		{email, "r: { key: [name], limits: 5/15m }, quota: { key: [name], limits: 1000/month fixed_window }", false},
		{"{ query: api_key, secret: true }", "r: { key: [name], limits: 5/15m }", false},
		{"{ json: customer, lower: true }", "r: { key: [name], limits: 5/15m }", false},
		{"{ header: X-Email, lower: true, secret: true }", "r: { key: [name], limits: 5/15m }", false},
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
