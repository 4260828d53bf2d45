package portal

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// newProvider returns a fixture with a budget in dollars, and with two overlapping gaps at gapStart.
func newProvider(t *testing.T, gapStart time.Time) *fixture {
	t.Helper()
	w := newFixture("a secret of the cluster")
	budget, err := bucket.Parse("50000000/month fixed_window time_zone=America/New_York renews_on=31")
	if err != nil {
		t.Fatal(err)
	}
	w.Limits = func(string) Standing {
		reset := time.Date(2027, time.February, 28, 5, 0, 0, 0, time.UTC)
		limit := Limit{Parsed: budget, Max: budget.Count, Used: 12_500_000, Left: 37_500_000, ResetsAt: reset}
		return Standing{Rules: []Terms{{Rule: search, Limits: []Limit{limit}}}, Shadows: []usage.Rule{trial}}
	}
	w.Labels = func(string, string) inspect.Labels {
		label := policy.RuleLabel{Title: "=Models, <all>", Unit: "USD", HitsPerUnit: 1_000_000}
		return inspect.Labels{Provider: "Acme Maps", Customer: "Globex Inc.", Rules: map[string]policy.RuleLabel{search.Rule: label}}
	}
	complete := w.History
	w.History = func(ctx context.Context, q *usagehistory.Query) usagehistory.Result {
		r := complete(ctx, q)
		r.Gaps = []usagehistory.Gap{
			{Node: "node-7", From: gapStart.Add(5 * time.Minute), To: gapStart.Add(570 * time.Second), Reason: "node-7 failed"},
			{Node: "node-8", From: gapStart, To: gapStart.Add(6 * time.Minute)},
		}
		return r
	}
	return w
}

func TestProviderPage(t *testing.T) {
	gap := time.Now().UTC().Truncate(24 * time.Hour).Add(-40 * time.Hour)
	w := newProvider(t, gap)
	sealed := link("customer=globex").Seal(w.Sealer)
	for format, wants := range map[string][]string{
		"html": {
			"<title>Usage for Globex Inc. · Acme Maps</title>", "=Models, &lt;all&gt;", "<b>12.50</b> of 50 USD per month", "37.50 USD remaining",
			"Resets on Feb 28, 2027, 00:00 EST", "USD per day", "Day (UTC)", "?link=" + sealed + "&amp;format=csv",
			`<ul class="soft"><li>` + gap.Format(timeLayout) + " to " + gap.Add(10*time.Minute).Format(timeLayout) + " UTC</li></ul>",
		},
		"csv":  {"date,name,allowed,denied,usage,unit,complete\n", gap.Format(time.DateOnly) + `,"'=Models, <all>",`, ",1.234567,USD,true\n", ",1.234567,USD,false\n"},
		"json": {`"name":"search-by-name"`, `"incomplete":true`, `"resets_at":"2027-02-28T05:00:00Z"`, `"gaps":[{"from":"` + gap.Format(time.RFC3339)},
	} {
		body := string(w.get(sealed, "&format="+format).Body())
		for _, want := range wants {
			if !strings.Contains(body, want) {
				t.Errorf("format %s lacks %q:\n%s", format, want, body)
			}
		}
		if strings.Contains(body, "node-7") || (format != "json" && strings.Contains(body, "customer=globex")) {
			t.Errorf("format %s has a node's name or the internal key:\n%s", format, body)
		}
	}
}

func TestNameInKey(t *testing.T) {
	for key, want := range map[string]string{"customer=globex": "globex", `org="a, b",user=7`: "a, b, 7", "key=sha256:2bb80d537b1da3e3": "", "account:42": "account:42"} {
		if got := nameInKey(key); got != want {
			t.Errorf("nameInKey(%q) = %q, want %q", key, got, want)
		}
	}
}

func TestInterceptLeavesOtherRequestsToTheAPI(t *testing.T) {
	w := newFixture("a secret of the cluster")
	valid := link("user=42").Seal(w.Sealer)
	expired := (&Link{Key: "user=42", ExpiresAt: time.Now().Add(-time.Hour)}).Seal(w.Sealer)
	for target, want := range map[string]int{
		Path + "?link=" + valid: 200, Path + "?link=" + expired: 404,
		Path + "?link=" + valid[:20]: 404, Path + "?link=" + valid + ".": 404, Path + "?link=" + valid + ");": 404, Path + "?utm=1&link=" + valid + "%": 404,
		Path: 0, Path + "?link=7": 0, Path + "?link=https://example.com/a": 0, Path + "?permalink=" + valid: 0, "/orders?link=" + valid: 0,
	} {
		recorder, got := httptest.NewRecorder(), 0
		if w.Intercept(recorder, httptest.NewRequest("GET", target, nil)) {
			got = recorder.Code
		}
		if got != want {
			t.Errorf("Intercept(%s) responded with %d, want %d (0: not at all)", target, got, want)
		}
	}
}

func TestPageSaysHowOldTheBillingFigureIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBilledFixture(time.Now().Add(-time.Hour))
		sealed := link("user=42").Seal(w.Sealer)
		for _, want := range []string{"<b>3</b> used.", "<b>3</b> used, as of 40 seconds ago.", "<b>3</b> used."} {
			body := string(w.get(sealed, "").Body())
			_, current, _ := strings.Cut(body, "This billing period")
			if current, _, _ = strings.Cut(current, "</p>"); !strings.HasSuffix(current, want) {
				t.Errorf("at %s the page says %q, want %q", time.Now(), current, want)
			}
			time.Sleep(40 * time.Second)
		}
	})
}
