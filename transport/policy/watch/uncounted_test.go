package watch_test

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func loginCounting(outcomes string) string {
	return "rules: { login: { match: POST /login, key: [ip], limits: 5/1m, outcomes: " + outcomes + " } }"
}

// Each mistake is followed by innocent traffic that looks like it.
func TestRulesThatCountNothing(t *testing.T) {
	const (
		attributes = "attributes: { email: { form: email }, in_url: { query: email }, customer: { header: X-Customer } }\n"
		account    = "account: { match: POST /login, key: [email], limits: 5/1m }"
		form       = " | Content-Type: application/x-www-form-urlencoded | body "
		wholeAPI   = "rules: { bad: { key: [ip], limits: 5/1m, outcomes: 401 } }"
		none       = ""
	)
	with := func(rules ...string) string { return attributes + "rules: { " + strings.Join(rules, ", ") + " }" }
	quota := with("quota: { key: [customer], limits: 9/1m }")
	for _, c := range []struct {
		name, policy string
		traffic      []string
		want         string // a part of the only finding
	}{
		{"a form that fails with 200", loginCounting("[401, 403]"), []string{"POST /login | 90x", "POST /login | 10x | status 302"},
			"login has counted none of 100 responses: their status was 200 (90%) or 302 (10%)."},
		{"one guesser at that form", loginCounting("[401, 403]"), []string{"GET / | 300x", "POST /login | 100x" + policytest.Stranger}, "none of 100 responses"},
		{"a form that always redirects", loginCounting("{ not: [302, 303] }"), []string{"POST /login | 100x | status 302"}, "was 302 (100%)"},
		{"a path with a final slash", strings.Replace(loginCounting("401"), "/login", "/login/", 1), []string{"POST /login/ | 100x"}, "none of 100"},
		{"a similar status", loginCounting("401"), []string{"POST /login | 100x | status 400"}, "but 100 requests got 400"},
		{"a whole API", wholeAPI, []string{"GET /items | 1000x"}, "bad has counted none of 1,000 responses"},
		{"nobody has mistyped yet", loginCounting("401"), []string{"POST /login | 80x"}, none},
		{"one has mistyped", loginCounting("401"), []string{"POST /login | 900x", "POST /login | 1x | status 401"}, none},
		{"a smoke test of a whole API", wholeAPI, []string{"GET /items | 800x"}, none},
		{"404s beside a few logins", loginCounting("401"), []string{"POST /login", "POST /login | 200x | status 404"}, none},
		{"no outage", loginCounting("5xx"), []string{"POST /login | 200x"}, none},
		{"no response is seen", loginCounting("401"), []string{"POST /login | 200x | status 0"}, none},
		{"a scanner without a CSRF token", loginCounting("401"), []string{"GET / | 300x", "POST /login | 200x | status 419" + policytest.Stranger}, none},

		{"a body that does not arrive", with(account), []string{"POST /login | 100x | status 0"},
			"account has never had a key: it has skipped 100 requests without email."},
		{"a header that nobody sets", quota, []string{"GET / | 100x"}, "quota has never had a key"},
		{"the same limits by address", with(account, "address: { match: POST /login, key: [ip], limits: 5/1m }"),
			[]string{"POST /login | 100x"}, "account has never had a key"},
		{"a similar field", with(account), []string{"POST /login | 100x" + form + "username=a"}, "had the form field username"},
		{"a few visitors", quota, []string{"GET / | 80x"}, none},
		{"a rare customer", quota, []string{"GET / | 900x", "GET / | 1x | X-Customer: acme"}, none},
		{"a rule that says so", with(`quota: { when: { customer: "*" }, key: [customer], limits: 9/1m }`), []string{"GET / | 200x"}, none},
		{"nobody to block", with("banned: { key: [customer], limits: blocked }"), []string{"GET / | 200x"}, none},
		{"a scanner without a body", with(account), []string{"GET / | 300x", "POST /login | 200x | status 400" + policytest.Stranger}, none},
		{"a second place for the key", with(account, "url: { match: POST /login, key: [in_url], limits: 5/1m }"),
			[]string{"POST /login | 200x" + form + "email=a"}, none},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := policytest.WatchRules(t, c.policy)
			for _, traffic := range c.traffic {
				w.Send(traffic)
			}
			if got := w.Findings(); !strings.Contains(got, c.want) || (got == "") != (c.want == none) || strings.Contains(got, "\n") {
				t.Errorf("%s\nafter %q has the findings\n%s\nwant only %q", c.policy, c.traffic, got, c.want)
			}
			before := subjects(w)
			if w.Scan(http.StatusNotFound); subjects(w) != before && !strings.Contains(c.policy, "not:") { // that counts a 404
				t.Errorf("after a scanner, the findings are\n%s\nwant those about %q", w.Findings(), before)
			}
		})
	}
}

func TestResponsesAreCountedOnAllNodesOrNotAtAll(t *testing.T) {
	countsAfter := func(traffic ...string) (*findings.Outline, *evidence.Counts) {
		w := policytest.WatchRules(t, loginCounting("401"))
		for _, one := range traffic {
			w.Send(one)
		}
		return w.Evidence()
	}
	outline, lucky := countsAfter("POST /login | 100x", "POST /login | 2x | status 0", "POST /login | 2x | status 499")
	_, failing := countsAfter("POST /login | 3x | status 401", "POST /login | 4x")
	_, stale := countsAfter("POST /login | 3x | status 401")
	stale.Rules["login"] = evidence.Rule{By: stale.Rules["login"].By} // from a node whose rule has no outcomes yet

	for _, c := range []struct {
		name         string
		nodes        []*evidence.Counts
		want         *evidence.Responses
		wantFindings int
	}{
		{"a node without failures", []*evidence.Counts{lucky}, &evidence.Responses{Seen: 100}, 1},
		{"beside one with failures", []*evidence.Counts{lucky, failing}, &evidence.Responses{Seen: 107, Counted: 3}, 0},
		{"before one that reports no responses", []*evidence.Counts{lucky, stale, lucky}, nil, 0},
		{"after one that reports no responses", []*evidence.Counts{stale, lucky}, nil, 0},
	} {
		report := findings.NewReport(outline, evidence.Merge(c.nodes...))
		if got := report.Rules[0].Responses; !reflect.DeepEqual(got, c.want) || len(report.Findings) != c.wantFindings {
			t.Errorf("%s: the responses %+v and the findings %v, want %+v and %d", c.name, got, report.Findings, c.want, c.wantFindings)
		}
	}
}

func TestALoginAtAnotherPathIsFoundByIts401(t *testing.T) {
	sevenGuessers := func(request string) (traffic []string) {
		for range 6 {
			traffic = append(traffic, request+" | 7x")
		}
		return traffic
	}
	for _, c := range []struct {
		name, policy string
		traffic      []string
		isFound      bool
	}{
		{"a login", routes("POST /login"), sevenGuessers("POST /api/login | status 401"), true},
		{"a login by another name", routes("POST /users/sign_in"), sevenGuessers("POST /api/users/sign_in | status 401"), true},
		{"a rule that expects 401", strings.Replace(loginCounting("401"), "/login", "/pin", 1), sevenGuessers("POST /api/pin | status 401"), true},
		{"an API that authenticates before it routes", routes("POST /export"), sevenGuessers("POST /api/export | status 401"), false},
		{"a CSRF check before routing", routes("POST /login"), sevenGuessers("POST /api/login | status 403"), false},
		{"one scanner", routes("POST /login"), []string{"POST /api/login | 200x | status 401" + policytest.Stranger}, false},
		{"a login that works", routes("POST /login"), append(sevenGuessers("POST /api/login | status 401"), "POST /login | 1x"), false},
	} {
		w := policytest.WatchRules(t, c.policy)
		for _, traffic := range c.traffic {
			w.Send(traffic)
		}
		if got := w.Findings(); strings.Contains(got, "had 42 requests") != c.isFound || (got != "") != c.isFound {
			t.Errorf("%s has the findings %q, want one about 42 requests: %v", c.name, got, c.isFound)
		}
	}
}
