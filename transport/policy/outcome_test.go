package policy_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/policy/publish"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestMessagesOutcomes(t *testing.T) {
	one := func(rule string) string { return top + "rules:\n" + rest + "  x: { limits: 50/1m, " + rule + " }\n" }
	runMessages(t, []messageCase{
		{"a word", one("outcomes: failures"), []string{`7:33+8 outcomes: "failures" is not a status from 200 to 599 or a class from 2xx to 5xx | outcomes: [401, 403], outcomes: 4xx, or outcomes: { not: 5xx }`}},
		{"no status", one("outcomes: 101"), []string{`7:33+3 outcomes: "101" is not a status from 200 to 599 or a class from 2xx to 5xx | outcomes: [401, 403], outcomes: 4xx, or outcomes: { not: 5xx }`}},
		{"a class that is none", one("outcomes: [4xx, 6xx]"), []string{`7:39+3 outcomes: "6xx" is not a status from 200 to 599 or a class from 2xx to 5xx | outcomes: [401, 403], outcomes: 4xx, or outcomes: { not: 5xx }`}},
		{"nothing", one("outcomes: []"), []string{`7:33+1 outcomes: the list is empty | omit outcomes to count every response`}},
		{"another map", one("outcomes: { only: 4xx }"), []string{`7:35+4 unknown field "only" | known: count, not, clear, reserve`}},
		{"reserve alone", one("outcomes: { reserve: false }"), []string{`7:33+1 outcomes: reserve needs count or not, to say which statuses count | outcomes: { count: 404, reserve: false }`}},
		{"a limit that always reserves", top + "rules:\n" + rest + "  x: { limits: 5/1m requests, outcomes: { count: 404, reserve: false } }\n", []string{`7:3+1 rule "x" has outcomes with reserve: false, but 5/1m requests always reserves | remove reserve: false, or move this limit to another rule`}},
		{"an answer without a place", one("cost: { answer: {} }"), []string{`7:31+6 answer is missing a source | answer: { json: usage.total_tokens }`}},
		{"an empty map", one("outcomes: {}"), []string{`7:33+1 outcomes must specify which response statuses count | outcomes: { not: 5xx }`}},
		{"no answer counts", one("outcomes: { not: [2xx, 3xx, 4xx, 5xx] }"), []string{`7:33+1 outcomes excludes every status, so the rule would limit nothing`}},
		{"no field", one("cost: { answer: { json: [] } }"), []string{`7:47+1 json: the list is empty | json: usage.total_tokens`}},
		{"a field twice", one("cost: { answer: { json: [a, a] } }"), []string{`7:51+1 json: "a" is listed twice and would be added twice`}},
		{"a JSONPath", one("cost: { answer: { json: $.usage.total_tokens } }"), []string{`7:47+20 json "$.usage.total_tokens": use only field names separated by dots | json: usage.total_tokens`}},
		{"a JSON pointer", one("cost: { answer: { json: /usage/total_tokens } }"), []string{`7:47+19 json "/usage/total_tokens": use only field names separated by dots | json: usage.total_tokens`}},
		{"a field in a list", one("cost: { answer: { json: 'usage[0].n' } }"), []string{`7:48+10 json "usage[0].n": array elements are not supported, only object fields`}},
		{"two places", one("cost: { answer: { json: a, header: B } }"), []string{`7:41+4 header and json are mutually exclusive: a cost has one source`}},
		{"an empty name", one("cost: { answer: { json: usage. } }"), []string{`7:47+6 json "usage.": must be field names of 1 to 64 bytes, separated by dots | json: usage.total_tokens`}},
		{"a header that is none", one("cost: { answer: { header: a b } }"), []string{`7:50+1 header name "a b": a space is not allowed in a header name`}},
		{"patterns and an answer", one("cost: { GET /a: 5, answer: { json: n } }"), []string{`7:42+6 cost: answer cannot be combined with patterns: a rule has one response cost and one estimate | write a separate rule for each pattern`}},
	})
}

// Outcomes appear in the summary, in explanations and on the public page.
func TestOutcomesAreExplained(t *testing.T) {
	p := policytest.Parse(t, byIP+`
rules:
  login:   { match: POST /login, limits: 5/15m, outcomes: [401, 403] }
  tokens:  { match: POST /chat, limits: [100000/1m, 60/1m requests], outcomes: { not: 5xx }, cost: { default: 1000, answer: { json: usage.total_tokens } } }
  exports: { match: POST /exports, limits: [2 concurrent max=5m, 50/1d], failure_mode: deny }
headers: { Policy: "${ratelimit_policy}" }
`)
	policytest.Diff(t, summary.Of(p), `  rule     applies to      counted by  limits
  login    POST /login     ip          5/15m; counts only status 401, 403
  tokens   POST /chat      ip          100000/1m, 60/1m requests; final cost from response json usage.total_tokens; initially costs 1000; counts every status except 5xx
  exports  POST /exports   ip          2 concurrent max=5m, 50/1d; fails closed

  429 with Retry-After and an application/problem+json body; every response has Policy
  without on_split or --on-split, the minority side of a network partition denies under exports
`)
	var b strings.Builder
	if err := dryrun.Explain(p, dryrun.TryOptions{Method: "POST", URL: "/chat", Now: policytest.Day}, &b); err != nil {
		t.Fatal(err)
	}
	policytest.Diff(t, b.String(), `login    no: POST /login does not match
tokens   yes: POST /chat; counted by ip=192.0.2.1; limits 100000/1m, 60/1m requests; costs 1000; final cost from response json usage.total_tokens; counts every status except 5xx
exports  no: POST /exports does not match

key ip=192.0.2.1, 1000 hits, reserved until the response arrives
  100000/1m  tokens
  60/1m requests  tokens
rule tokens at /v1/auth and /v1/check, which do not see the response: every request counts, regardless of its response status; the estimated cost is never corrected

response to the first such request:
HTTP/1.1 200 OK
Policy: "tokens-1m";q=100000;w=60, "tokens-1m-requests";q=60;w=60
`)
	b.Reset()
	if err := publish.WriteMarkdown(&b, p); err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(b.String(), "| --- | --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	policytest.Diff(t, table, `| login | `+"`"+`POST /login`+"`"+` | 5 per 15 minutes; only responses with status 401 or 403 count | IP address |
| tokens | `+"`"+`POST /chat`+"`"+` | 100000 per minute, 60 requests per minute; a request costs the value of usage.total\_tokens in its response, initially estimated as 1000; responses with status 5xx do not count | IP address |
| exports | `+"`"+`POST /exports`+"`"+` | 2 concurrent, 50 per day | IP address |`)
	policytest.Diff(t, strings.Join(p.WithoutAnswers(), "\n"), `rule login: every request counts, regardless of its response status
rule tokens: every request counts, regardless of its response status; the estimated cost is never corrected
rule exports: its requests are denied with 503, because its concurrency limit cannot be enforced and failure_mode is deny`)
}

// Try completes each request with the given response.
func TestTryWithAnAnswer(t *testing.T) {
	p := policytest.Parse(t, jobs)
	for _, x := range []struct {
		request string
		answer  *dryrun.TryAnswer
		last    string
	}{
		{"POST /login", nil, "# all of these requests are still in flight; use --answer STATUS to complete each one before the next\n# 4 sent, 3 allowed, 1 denied\n"},
		{"POST /login", &dryrun.TryAnswer{Status: 401}, "# 4 sent, 3 allowed, 1 denied\n"},
		{"POST /login", &dryrun.TryAnswer{Status: 200}, "# 101 sent, 100 allowed, 1 denied\n"},
		{"POST /exports", nil, "to complete each one before the next\n# 3 sent, 2 allowed, 1 denied\n"},
		{"POST /exports", &dryrun.TryAnswer{Status: 200}, "# 101 sent, 100 allowed, 1 denied\n"},
		{"POST /chat", &dryrun.TryAnswer{Status: 200, Body: []byte(`{"usage":{"total_tokens":600}}`)}, "# 3 sent, 2 allowed, 1 denied\n"},
		{"POST /chat", &dryrun.TryAnswer{Status: 503, Header: http.Header{}}, "# 101 sent, 100 allowed, 1 denied\n"},
	} {
		method, url, _ := strings.Cut(x.request, " ")
		var b strings.Builder
		if err := dryrun.Try(p, dryrun.TryOptions{Method: method, URL: url, Answer: x.answer}, &b); err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(b.String(), x.last) {
			t.Errorf("%s, %+v: %s\nwant %s", x.request, x.answer, b.String(), x.last)
		}
	}
}
