package watch_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// subjects lists what the findings are about.
func subjects(w *policytest.Watched) (text string) {
	for _, f := range w.Report().Findings {
		text += fmt.Sprintln(f.Kind, f.Subject)
	}
	return text
}

// With status 0, the integration does not see responses.
func TestAStrangerNeitherCreatesNorErasesAFinding(t *testing.T) {
	const (
		spellings = `[POST /login, "POST /login.{format}", POST /index.php/login]`
		failures  = "rules: { login: { match: POST /login, key: [ip], outcomes: [401, 403], limits: 5/1m } }"
		blocked   = "rules: { export: { match: POST /api/export, key: [ip], limits: blocked } }"
		unseen    = " | status 0"
		none      = ""
	)
	byHeader, byKey := plans("{ header: X-Plan }", "por"), keyFrom("{ header: Api-Key, secret: true }")
	var manyPlans, manyRoots []string
	for i := range 2 * findings.Enough {
		manyPlans = append(manyPlans, fmt.Sprint("GET / | 1x | X-Plan: p", i, policytest.Stranger))
		manyRoots = append(manyRoots, fmt.Sprintf("GET /%c | 1x%s%s", 'a'+i%10, policytest.Stranger, unseen))
	}
	for _, c := range []struct {
		policy  string
		traffic []string
		want    string // a part of the only finding
	}{
		{routes("POST /login"), []string{"POST /api/login", "POST /login | 1x | status 404" + policytest.Stranger},
			"The pattern POST /login of own has never matched a route of your API, but POST /api/login had 20 requests."},
		{routes("POST /login"), []string{"POST /api/login", "POST /login | 1x | status 401" + policytest.Stranger}, "has matched only 1 request of one caller"},
		{routes("POST /login"), []string{"POST /api/login" + unseen, "POST /login | 500x" + policytest.Stranger + unseen}, "only 500 requests of one caller"},
		{routes(spellings), []string{"POST /api/login", "POST /index.php/login | status 404" + policytest.Stranger}, "The pattern POST /login of own"},
		{routes("POST /api/login"), []string{"POST /login" + unseen, "GET /api/users" + policytest.Stranger + unseen}, "but POST /login had"},
		{routes("POST /login"), append(manyRoots, "POST /shop/login"+unseen, "GET /shop/items"+unseen), "but POST /shop/login had"},
		{routes("api.example.com/items"), []string{"GET http://backend/items" + unseen, "GET http://api.example.com/" + policytest.Stranger + unseen}, "backend/items"},
		{routes("POST /api/login"), []string{"POST /login", "POST /api/login | status 404", "POST /api/login" + unseen}, "but POST /login had"},
		{routes("POST /login"), []string{"POST /api/login | status 401", "POST /api/login | 1x"}, "but POST /api/login had 21"},
		{blocked, []string{"POST /export"}, "no request matched POST /api/export"},
		{byHeader, []string{"GET / | X-Plan: pro", "GET / | X-Plan: por | 1x" + policytest.Stranger}, "and almost never por"},
		{byHeader, []string{"GET / | X-Plan: pro", "GET / | 1x | X-Plan: " + strings.Repeat("x", 100) + policytest.Stranger}, "plan was pro (95%) or others (5%)"},
		{byHeader, append([]string{"GET / | X-Plan: pro"}, manyPlans...), "plan was pro (33%) or others (67%), and never por."},
		{byKey, []string{"GET / | X-Api-Key: k", "GET / | Api-Key: k | 1x" + policytest.Stranger}, "id has almost never been present"},
		{failures, []string{"POST /login | status 400", "POST /login | status 403 | 1x" + policytest.Stranger}, "has almost never counted a response"},
		{exempting("/api/"), []string{"GET /api/items", "GET /.env | 60x | status 404" + policytest.Stranger}, "The exemption /api/ takes 100%"},

		{routes("POST /api/export"), []string{"POST /export | 100x", "POST /api/export | 3x" + policytest.Stranger}, none},
		{routes("POST /api/login"), []string{"POST /login", "POST /api/login | status 404", "POST /api/login | status 401"}, none},
		{routes("POST /signup"), []string{"GET /items", "POST /api/signup | status 401", "POST /api/signup" + unseen}, none},
		{routes("POST /signup"), []string{"GET /items | 3x", "POST /api/signup | status 403" + policytest.Stranger}, none},
		{blocked, []string{"POST /export | 100x", "POST /api/export | 3x" + policytest.Stranger + unseen}, none},
		{routes(spellings), []string{"POST /login | 3x" + unseen, "POST /api/login | 22x" + policytest.Stranger + unseen}, none},
		{routes(spellings), []string{"POST /login | 3x" + unseen, "POST /api/login | 22x" + unseen}, none},
		{routes(spellings), []string{"POST /login | 12x" + unseen, "POST /api/login | 900x" + unseen}, none},
		{routes("POST /login"), []string{"POST /api/login | 500x" + policytest.Stranger + unseen, "POST /api/login | 4x" + unseen}, none},
		{routes("POST /login"), []string{"GET /items", "POST /api/login | status 401" + policytest.Stranger, "GET /items"}, none},
		{plans("{ header: X-Plan }", "pro"), []string{"GET / | X-Plan: free | 60x", "GET / | X-Plan: Pro" + policytest.Stranger}, none},
		{byKey, []string{"GET / | 60x", "GET / | X-Api-Key: k" + policytest.Stranger}, none},
		{failures, []string{"POST /login | 60x", "POST /login | status 400" + policytest.Stranger}, none},
		{exempting("/api/"), []string{"GET /items | 5x" + unseen, "GET /api/items" + policytest.Stranger + unseen}, none},

		// One caller is no stranger if the API confirms its route, or if it is the smoke test, or a steady client.
		{routes("POST /login"), []string{"GET /items | 60x", "POST /api/login" + policytest.Stranger}, "but POST /api/login had"},
		{routes("POST /login"), []string{"GET /items" + policytest.Stranger, "POST /api/login | status 302" + policytest.Stranger}, "but POST /api/login had"},
		{plans("{ application: true }", "por"), []string{"GET / | 60x", "GET / | given plan=pro" + policytest.Stranger + unseen}, "had a similar value"},
		{byKey, []string{"GET / | Authorization: Bearer k | 900x", "GET / | Api-Key: k" + policytest.Stranger}, none},
	} {
		w := policytest.WatchRules(t, c.policy)
		for _, traffic := range c.traffic {
			w.Send(traffic)
		}
		if got := w.Findings(); !strings.Contains(got, c.want) || (got == "") != (c.want == none) || strings.Contains(got, "\n") {
			t.Errorf("%s\nafter %q has the findings\n%s\nwant only %q", c.policy, c.traffic, got, c.want)
		}
	}
}
