//go:build e2e

package aiapi

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

//go:embed testdata/sdks.py
var script string

// Policy returns the first policy of the guide, counted by [CallerHeader]. Some callers have lower
// limits, so that they are denied.
func Policy(t *testing.T) string {
	t.Helper()
	noRetries := regexp.MustCompile("denied: .*X-Should-Retry[^`\n]*").FindString(manual.Page(t, "docs/guides/ai-tokens.md"))
	return strings.NewReplacer(
		"trusted_proxies: []", "trusted_proxies: [127.0.0.1]",
		"key: [ip]", "attributes: { caller: { header: "+CallerHeader+" } }\nkey: [caller]",
		"limits: 1000000/1h", fmt.Sprintf("limits: 1000000/1h\n    overrides: [{ key: { caller: parallel }, limits: %d/1h }]", parallelBudget),
	).Replace(kit.RecipeBlock(t, "ai-tokens.md", "yaml", 0)) + `  paced:
    when: { caller: [openai-retry, anthropic-retry] }
    limits: 1/2s
  trial:
    when: { caller: [openai-spent, anthropic-spent] }
    limits: 2/1h
    ` + noRetries + "\n"
}

// A scenario is a function of sdks.py, and what must come of it.
type scenario struct {
	result string
	// statuses are those that the SDK gets, including the ones that it retries by itself.
	statuses string
	// hits are billed under the rule tokens. Those of an estimate are a lower bound.
	hits       int
	isEstimate bool
}

const (
	hello = "Hello world"
	// leastReserved is what the guide's policy reserves for the output.
	leastReserved = 2000
)

var scenarios = map[string]scenario{
	"openai-chat":                      {hello, "200", totalTokens, false},
	"openai-chat-stream":               {hello, "200", totalTokens, false},
	"openai-chat-stream-without-usage": {hello, "200", leastReserved, true},
	"openai-chat-cancel":               {"Hello", "200", totalTokens, false},
	"openai-chat-broken":               {"Hello, then an error", "200", 1, true},
	"openai-response":                  {hello, "200", totalTokens, false},
	"openai-response-stream":           {hello, "200", totalTokens, false},
	"openai-response-cancel":           {"Hello", "200", totalTokens, false},
	"openai-compact":                   {"response.compaction", "200", totalTokens, false},
	"openai-embeddings":                {"list", "200", inputTokens, false},
	"anthropic-message":                {hello, "200", totalTokens, false},
	"anthropic-stream":                 {hello, "200", totalTokens, false},
	"anthropic-cancel":                 {"Hello", "200", totalTokens, false},
	"anthropic-broken":                 {"Hello, then an error", "200", inputTokens, true},
	"anthropic-compaction":             {"compaction message", "200", totalTokens + compactionTokens, false},
	"anthropic-count":                  {fmt.Sprint(inputTokens), "200", 0, false},
	// The SDK waits for as long as Retry-After says, so one retry is enough.
	"openai-retry":    {hello, "200 429 200", 2 * totalTokens, false},
	"anthropic-retry": {hello, "200 429 200", 2 * totalTokens, false},
	// Without the guide's header, Anthropic's would sleep for an hour.
	"openai-spent":    {"RateLimitError", "200 200 429", 2 * totalTokens, false},
	"anthropic-spent": {"RateLimitError", "200 200 429", 2 * totalTokens, false},
}

// Cancellation says what an integration does with a stream whose client leaves.
type Cancellation bool

const (
	ReadsOn Cancellation = false // so that the tokens are known
	Cancels Cancellation = true
)

// RunSDKs runs all scenarios against url, where an integration of the node passes requests on to the API.
// It compares what the SDKs see, the API's ledger and the node's usage report. python must have the SDKs.
func RunSDKs(t *testing.T, python, url string, api *API, node *proc.Node, onLeave Cancellation) {
	t.Helper()
	names := slices.Sorted(maps.Keys(scenarios))
	var stderr strings.Builder
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // an SDK may sleep for as long as Retry-After says
	defer cancel()
	sdks := exec.CommandContext(ctx, python, append([]string{kit.TempFile(t, "sdks.py", script), url}, names...)...)
	sdks.Stderr = &stderr
	out, err := sdks.Output()
	var seen map[string]struct {
		Result   string
		Statuses []int
	}
	if err != nil || json.Unmarshal(out, &seen) != nil {
		t.Fatalf("sdks.py: %v\n%s%s", err, out, &stderr)
	}
	due := maps.Clone(scenarios)
	for _, name := range []string{"openai-retry", "anthropic-retry"} { // a slow machine needs more requests to be denied
		more, s := max(len(seen[name].Statuses)-3, 0), due[name]
		s.statuses, s.hits = strings.Repeat("200 ", more)+s.statuses, s.hits+more*totalTokens
		due[name] = s
	}
	for name, s := range due {
		if onLeave == Cancels && strings.HasSuffix(name, "-cancel") {
			s.hits, s.isEstimate = leastReserved, true
			due[name] = s
		}
	}
	for _, name := range names {
		api.Release(name) // the process has ended, so the clients that canceled are gone for certain
		want, statuses := due[name], strings.Trim(fmt.Sprint(seen[name].Statuses), "[]")
		if seen[name].Result != want.result || statuses != want.statuses {
			t.Errorf("%s: the SDK returned %q after the statuses %s, want %q after %s", name, seen[name].Result, statuses, want.result, want.statuses)
		}
		if got, want := api.Account(name).Requests, strings.Count(statuses, "200"); got != want {
			t.Errorf("%s: the API got %d requests, want the %d that were allowed", name, got, want)
		}
	}
	kit.Within(t, 20*time.Second, func() error { return compareUsage(t, due, api, node) })
}

func compareUsage(t *testing.T, due map[string]scenario, api *API, node *proc.Node) error {
	type row struct {
		Key       string
		Hits      int
		Estimated int `json:"estimated_hits"`
	}
	var report struct{ Periods []struct{ Entries []row } }
	out := kit.Output(t, kit.Binary, "usage", "--admin", node.Admin(), "--since", "1h", "--rule", "tokens", "--rows", "100", "--json")
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Periods) != 1 {
		return fmt.Errorf("stint usage printed %s, want one period", out)
	}
	rows := map[string]row{}
	for _, r := range report.Periods[0].Entries {
		rows[strings.TrimPrefix(r.Key, "caller=")] = r
	}
	for name, want := range due {
		got, used := rows[name], api.Account(name).Tokens
		reported := 0
		if strings.HasPrefix(name, "anthropic-") {
			reported = inputTokens + 1 // in message_start
		}
		if want.isEstimate && (got.Hits < want.hits || got.Estimated != got.Hits-reported) {
			return fmt.Errorf("%s is billed %+v, want at least %d hits, all but %d estimated", name, got, want.hits, reported)
		}
		if !want.isEstimate && (got.Hits != want.hits || used != want.hits || got.Estimated != 0) {
			return fmt.Errorf("%s is billed %+v and has used %d tokens, want %d for both and no estimate", name, got, used, want.hits)
		}
	}
	return nil
}
