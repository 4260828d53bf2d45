package policy_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// askUnder returns a function that sends requests of one caller through a rule.
func askUnder(t *testing.T, rule string) func(line string, more ...string) *response.Answer {
	p := policytest.Parse(t, "name: a\nkey: [ip]\ndenied: { status: 402, body: spent, cors: '*' }\nrules: { pages: { "+rule+" } }\n")
	trial := dryrun.NewTrial(p, local.New(0, admission.BusyPartitions, 1<<8))
	return func(line string, more ...string) *response.Answer {
		t.Helper()
		if err := trial.Ask(policytest.NewRequest(t, line, more...), time.Unix(1_800_000_000, 0)); err != nil {
			t.Fatal(err)
		}
		return &trial.Answer
	}
}

func sentHeaders(a *response.Answer) http.Header {
	all := http.Header{}
	for _, h := range a.Headers {
		all.Add(h.Name, h.Value)
	}
	return all
}

func TestAnUnreadableCostWithoutMaxIsRefused(t *testing.T) {
	ask := askUnder(t, "limits: 50000/month fixed_window, cost: { query: per_page }")
	a := ask("GET /?per_page=undefined")
	if a.Allowed || a.Status != http.StatusBadRequest || !strings.Contains(string(a.Body), "send the query parameter per_page once, as a number") {
		t.Errorf("per_page=undefined gets %d %s, want 400 with the parameter's name", a.Status, a.Body)
	}
	if h := sentHeaders(a); h.Get("Access-Control-Allow-Origin") != "*" || h.Get("Retry-After")+h.Get("X-RateLimit-Remaining") != "" {
		t.Errorf("the refusal has the headers %v, want those of CORS and none about a limit", h)
	}
	if h := sentHeaders(ask("GET /?per_page=undefined", "Content-Type: application/grpc")); h.Get("Grpc-Status") != "3" {
		t.Errorf("a gRPC call gets the headers %v, want the status INVALID_ARGUMENT", h)
	}
	if got := sentHeaders(ask("GET /?per_page=20")).Get("X-RateLimit-Remaining"); got != "49980" {
		t.Errorf("after the refusals, per_page=20 leaves %s hits, want 49980", got)
	}
}

func TestAnUnreadableCostThatNeedsNoRefusal(t *testing.T) {
	for _, rule := range []string{
		"limits: 500/1h, cost: { query: per_page, max: 100 }",
		"limits: 500/1h, cost: { query: per_page }, shadow: true",
		"limits: 500/1h requests, cost: { query: per_page }",
		"limits: 500/1h, cost: { query: per_page }, match: /other",
	} {
		if a := askUnder(t, rule)("GET /?per_page=all"); !a.Allowed {
			t.Errorf("under { %s }, per_page=all gets %d %s, want it allowed", rule, a.Status, a.Body)
		}
	}
}
