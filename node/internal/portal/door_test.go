package portal

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

var (
	search = usage.Rule{Policy: "shop", Rule: "search-by-name"}
	trial  = usage.Rule{Policy: "shop", Rule: "trial"} // in the shadow
)

// A fixture is a door with fake data sources.
type fixture struct {
	*Door
	revocations map[string]int64
	queries     int // questions about the history
	key         string
}

func newFixture(secret string) *fixture {
	w := &fixture{revocations: map[string]int64{}}
	w.Door = New(Config{
		Sealer: peer.NewAuth([]byte(secret), nil), Log: slog.New(slog.DiscardHandler),
		Revocation: func(key string) int64 { return w.revocations[key] },
		Epoch:      func() (int64, bool) { return 0, true },
		Limits: func(string) Standing {
			return Standing{Shadows: []usage.Rule{trial}, Rules: []Terms{
				{Rule: search, Limits: []Limit{{Limit: "1000/1h", Parsed: bucket.Limit{Count: 1000, Window: 3600_000}, Max: 1000, Used: 730, Left: 270}}},
				{Rule: usage.Rule{Policy: "shop", Rule: "other-plan"}, Limits: []Limit{{Limit: "9/1h", Max: 9, Left: 9}}, Conditional: true},
			}}
		},
		Labels: func(string, string) inspect.Labels { return inspect.Labels{} },
		History: func(_ context.Context, q *usagehistory.Query) usagehistory.Result {
			w.queries, w.key = w.queries+1, q.Key
			r := usagehistory.Result{}
			for i, at := int64(0), q.From; at.Before(q.To); i, at = i+1, at.Add(q.Unit.Length()) {
				c := usage.Counts{Allowed: 900 + i*i%7*130, Denied: i * i % 5 * 40, Hits: 1234567}
				r.Periods = append(r.Periods, usagehistory.ResultPeriod{From: at, Entries: []usagehistory.Row{{Key: q.Key, Rule: search, Counts: c}, {Key: q.Key, Rule: trial, Counts: c}}})
			}
			return r
		},
	})
	return w
}

// get requests the page of a link.
func (w *fixture) get(link, more string) *fasthttp.Response {
	var ctx fasthttp.RequestCtx
	var r fasthttp.Request
	r.SetRequestURI(Path + "?link=" + link + more)
	ctx.Init(&r, &net.TCPAddr{}, nil)
	w.Handle(&ctx)
	return &ctx.Response
}

func link(key string) *Link { return &Link{Key: key, ExpiresAt: time.Now().Add(time.Hour)} }

// A customer sees their limits and usage as HTML and as JSON. Their key is escaped. The history is
// cached.
func TestPage(t *testing.T) {
	w := newFixture("a secret of the cluster")
	const key = `user=<script>alert("x")</script>`
	sealed := link(key).Seal(w.Sealer)
	html := w.get(sealed, "")
	body := string(html.Body())
	for _, want := range []string{"Search by name", "<b>730</b> of 1,000 per hour", "270 remaining", "Last 24 hours", "Usage by hour", "Last 30 days", "Usage by day", "&lt;script&gt;"} {
		if !strings.Contains(body, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if strings.Contains(body, "<script") || strings.Contains(body, "Other plan") || strings.Contains(body, "Trial") || html.StatusCode() != 200 {
		t.Errorf("got status %d and this page; want 200 without a script, other plans or shadow rules:\n%s", html.StatusCode(), body)
	}
	for name, want := range map[string]string{"Cache-Control": "no-store", "Referrer-Policy": "no-referrer", "X-Frame-Options": "DENY", "Content-Security-Policy": "default-src 'none'"} {
		if got := string(html.Header.Peek(name)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	var p Page
	if err := json.Unmarshal(w.get(sealed, "&format=json").Body(), &p); err != nil || p.Key != key || len(p.Rules) != 1 || len(p.Rules[0].Hours) != 24 || len(p.Rules[0].Days) != 30 || p.Rules[0].Limits[0].Left != 270 {
		t.Errorf("JSON page = %+v, %v; want one rule with 24 hours, 30 days and 270 left", p, err)
	}
	if w.queries != 2 || w.key != key {
		t.Errorf("the history was queried %d times, last for %s; want twice, for the link's key", w.queries, w.key)
	}
}

// A guessed, altered, foreign, expired or revoked link always gets the same response, and causes no
// query.
func TestBadLinks(t *testing.T) {
	w := newFixture("a secret of the cluster")
	good := link("user=42").Seal(w.Sealer)
	ended := Link{Key: "user=42", ExpiresAt: time.Now().Add(-time.Second)}
	other := newFixture("a secret of another cluster")
	bad := map[string]string{
		"none": "", "a guess": "user=42", "another cluster's": link("user=42").Seal(other.Sealer), "an ended one": ended.Seal(w.Sealer),
		"a cut one": good[:len(good)-1], "a long one": good + strings.Repeat("A", 4000), "a short one": "AAAA", "a changed one": "B" + good[1:],
	}
	for i := range len(good) {
		changed := []byte(good)
		changed[i]++
		if changed[i] != good[i] {
			bad["changed at "+good[:i]] = string(changed)
		}
	}
	want := w.get("", "").String()
	for what, sent := range bad {
		if got := w.get(sent, "").String(); got != want || !strings.Contains(got, "404") {
			t.Errorf("%s: %s; want the uniform 404", what, got)
		}
	}
	w.revocations["user=42"] = 7
	if got := w.get(good, "").String(); got != want {
		t.Errorf("a revoked link: %s; want the uniform 404", got)
	}
	if w.queries != 0 {
		t.Errorf("the history was queried %d times; want 0", w.queries)
	}
	later := &Link{Key: "user=42", ExpiresAt: time.Now().Add(time.Hour), Revocation: 7}
	if got := w.get(later.Seal(w.Sealer), ""); got.StatusCode() != 200 {
		t.Errorf("a link that was made after the revocation: %s; want status 200", got)
	}
	w.LinkTime = func() time.Time { return later.ExpiresAt }
	if got := w.get(later.Seal(w.Sealer), "").String(); got != want {
		t.Errorf("a link that has expired by the cluster's clock: %s; want the uniform 404", got)
	}
}

// Both secrets open a link during secret rotation.
func TestLinkWhileTheSecretChanges(t *testing.T) {
	w := newFixture("an old secret")
	sealed := link("user=42").Seal(w.Sealer)
	for accept, want := range map[string]int{"an old secret": 200, "": 404} {
		w.Sealer = peer.NewAuth([]byte("a new secret"), []byte(accept))
		if got := w.get(sealed, "").StatusCode(); got != want {
			t.Errorf("accepting %q: %d, want %d", accept, got, want)
		}
	}
}
