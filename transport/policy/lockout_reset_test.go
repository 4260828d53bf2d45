package policy_test

import (
	"strings"
	"testing"
	"time"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/publish"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func lockoutPolicy(rule string) string {
	return "name: p\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\nrules: { login: { " + rule + " } }"
}

func TestALockoutThatResetsReturnsTheAttempts(t *testing.T) {
	for _, limit := range []string{"5/1d", "5/366d fixed_window", "5/1d token_bucket", "5/1d first_hit_window"} {
		s := newSession(t, policytest.Parse(t, lockoutPolicy("limits: "+limit+", lockout: { for: [15m, 1h], reset: true }")))
		r := policytest.NewRequest(t, "POST /login")
		for _, lockout := range []time.Duration{15 * time.Minute, time.Hour} {
			s.admits(5, r)
			if got, want := headerOf(s.send(1, r), "Retry-After"), itoa(int(lockout.Seconds())); got != want {
				t.Errorf("%s: the violation has Retry-After %s, want %s", limit, got, want)
			}
			s.wait(lockout - time.Second)
			if a := s.send(1, r); a.Allowed {
				t.Errorf("%s: a request is allowed a second before the end of the lockout of %v", limit, lockout)
			}
			s.wait(time.Second)
		}
		s.admits(5, r)
	}
}

func TestALockoutThatItsLimitOutlastsHasAWarningAndATruePage(t *testing.T) {
	const longer, again = "or until the limit allows requests again", "the count starts at zero"
	const onlyOne = "only the exceeded limit starts at zero"
	for _, c := range []struct {
		rule  string
		warns bool
		page  string
	}{
		{"limits: 5/1d, lockout: 15m", true, longer},
		{"limits: 5/1d lockout=15m", true, longer},
		{"limits: 5/1d, lockout: { for: 15m, reset: false }", false, longer},
		{"limits: 5/1d, lockout: { for: 15m, reset: true }", false, again},
		{"limits: [2/1h, 3/1d], lockout: { for: 15m, reset: true }", true, onlyOne},
		{"limits: [5/15m, 20/1d], lockout: { for: 15m, reset: true }", true, onlyOne},
		{"limits: [5/15m, 20/1d], lockout: { for: 1d, reset: true }", false, onlyOne},
		{"limits: 5/15m, lockout: 15m", false, ""},
		{"limits: 100/1d token_bucket, lockout: 15m", false, ""},
	} {
		p, problems := Parse("p.yaml", []byte(lockoutPolicy(c.rule)))
		if warnings := problems.Of(yamlfile.Warning); p == nil || (len(warnings) > 0) != c.warns {
			t.Fatalf("%s has the problems %v, want a warning: %v", c.rule, problems, c.warns)
		}
		var text strings.Builder
		if err := publish.WriteMarkdown(&text, p); err != nil {
			t.Fatal(err)
		}
		page := text.String()
		for _, words := range []string{longer, again, onlyOne} {
			if strings.Contains(page, words) != (words == c.page) {
				t.Errorf("the page of %s is\n%s\nwant %q in it: %v", c.rule, page, words, words == c.page)
			}
		}
	}
}
