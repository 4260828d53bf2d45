package admin

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/metrics"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// lone is the gossip of a node without other members.
type lone struct {
	view    *members.View
	changed chan struct{}
}

func (l lone) View() *members.View       { return l.view }
func (l lone) Changed() <-chan struct{}  { return l.changed }
func (l lone) SetLocal(members.Local)    {}
func (l lone) Alone() bool               { return true }
func (l lone) Leave(time.Duration) error { return nil }
func (l lone) Close() error              { return nil }

// startupTime is enough simulated time for a lone node's loop to tick and start serving.
const startupTime = time.Second

// newHandler returns the admin API of a single ready node. It must run in a synctest bubble.
func newHandler(t *testing.T) (*node.Node, http.Handler) {
	t.Helper()
	gossip := lone{&members.View{Self: "a", Members: []members.Member{
		{Name: "a", StartID: 1, DataAddr: "127.0.0.1:7070", Serving: true, Version: "v1", Patience: 1},
		{Name: "gone", StartID: 1, State: members.Left, Patience: 2},
	}}, make(chan struct{})}
	n, err := node.New(node.Config{Name: "a", StartID: 1, Gossip: gossip, MaxEntries: 1000,
		Timers:    hold.Patience(1),
		Log:       slog.New(slog.DiscardHandler),
		NewClient: func(peer.ClientConfig) (*peer.Client, error) { panic("nobody to call") }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	time.Sleep(startupTime)
	synctest.Wait()
	if !n.Ready() {
		t.Fatalf("after %v, Obstacles() = %v, want none", startupTime, n.Obstacles())
	}
	l := transport.NewLimit("api", "all", bucket.Limit{Count: 5, Window: 60_000})
	return n, Handler(withDefaults(Config{Node: n,
		Callers: func(text string) []policy.Named {
			return []policy.Named{{Keys: []string{text}, Own: []transport.Check{{Key: []byte(text), Limits: []transport.Limit{l}}}}}
		},
	}))
}

// fillFunctions makes the nil functions in a struct return zero values.
func fillFunctions(pointer any) {
	fields := reflect.ValueOf(pointer).Elem()
	for i := range fields.NumField() {
		if f := fields.Field(i); f.Kind() == reflect.Func && f.IsNil() {
			f.Set(reflect.MakeFunc(f.Type(), func([]reflect.Value) (nothing []reflect.Value) {
				for out := range f.Type().Outs() {
					nothing = append(nothing, reflect.Zero(out))
				}
				return nothing
			}))
		}
	}
}

// withDefaults completes a Config with empty implementations.
func withDefaults(c Config) Config {
	fillFunctions(&c)
	sources := metrics.Sources{Node: c.Node, Version: "v1", Doors: func() []metrics.DoorStats {
		return []metrics.DoorStats{{Door: "check", Responses: map[string]uint64{"ok": 7}}}
	}}
	fillFunctions(&sources)
	c.Metrics = metrics.Handler(sources, func(*http.Request) bool { return false })
	if c.Store == nil {
		c.Store = fakeStore{}
	}
	if c.Guard == nil {
		c.Guard = access.NewGuard(nil, nil)
	}
	c.Log = slog.New(slog.DiscardHandler)
	return c
}

func get(h http.Handler, path string) (int, string) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code, w.Body.String()
}

func TestHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, h := newHandler(t)
		if code, body := get(h, "/readyz"); code != 200 || body != "ok\n" {
			t.Errorf("/readyz while serving: %d %q; want 200 ok", code, body)
		}
		n.Drain()
		if code, _ := get(h, "/readyz"); code != 503 {
			t.Errorf("draining: %d, want 503", code)
		}
		if code, _ := get(h, "/livez"); code != 200 {
			t.Errorf("/livez while draining = %d; want 200", code)
		}
	})
}

func TestMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, h := newHandler(t)
		code, body := get(h, "/v1/members")
		var v adminapi.Members
		if err := json.Unmarshal([]byte(body), &v); err != nil || code != 200 {
			t.Fatalf("response = %d %q: %v; want 200 with JSON", code, body, err)
		}
		if len(v.Ring) != 8 || len(v.Members) != 2 || v.Members[0].Partitions != ring.Partitions || !v.Members[0].Self ||
			v.Members[0].State != "alive" || v.Members[1].State != "left" || v.Members[1].Partitions != 0 {
			t.Errorf("/v1/members = %s; want this node alive, and a member that has left without partitions", body)
		}
	})
}

func TestExplain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, h := newHandler(t)
		all := transport.NewLimit("api", "all", bucket.Limit{Count: 5, Window: 60_000})
		r := transport.Request{Deadline: time.Now().Add(time.Second), Checks: []transport.Check{{Key: []byte("ip=1"), Limits: []transport.Limit{all}, Hits: 2}}}
		n.Check(&r)
		code, body := get(h, "/v1/explain?key=ip%3D1&limit=9/1h")
		var e node.Explanation
		if err := json.Unmarshal([]byte(body), &e); err != nil || code != 200 {
			t.Fatalf("response = %d %q: %v; want 200 with JSON", code, body, err)
		}
		if e.Holder != "a" || e.Home != "a" || !e.Here || len(e.Limits) != 2 ||
			e.Limits[0].Limit != "9/1h" || e.Limits[0].Spent != 0 || e.Limits[1].Rule != "all" || e.Limits[1].Spent != 2 || e.Limits[1].Remaining != 3 {
			t.Errorf("/v1/explain = %s; want nothing spent of 9/1h, and 2 spent and 3 remaining of rule all", body)
		}
		// A key that no policy has counted shows no policy's limits.
		if _, body := get(h, "/v1/explain?key=other"); strings.Contains(body, `"limits"`) {
			t.Errorf("never spent: %s; want no limits", body)
		}
		for _, bad := range []string{"/v1/explain", "/v1/explain?key=", "/v1/explain?key=%ff", "/v1/explain?key=a&limit=9", "/v1/explain?key=" + strings.Repeat("k", 513)} {
			if code, body := get(h, bad); code != 400 || !strings.Contains(body, `"detail"`) {
				t.Errorf("%s: %d %q; want 400 with a detail", bad, code, body)
			}
		}
	})
}

// A program can explain many keys without querying all nodes for each.
func TestExplainWithoutUsage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _ := newHandler(t)
		calls := 0
		h := Handler(withDefaults(Config{Node: n, Usage: func(context.Context, []overrides.Record) adminapi.Usage { calls++; return adminapi.Usage{} }}))
		if code, body := get(h, "/v1/explain?key=a&usage=false"); code != 200 || !strings.Contains(body, `"holder":"a"`) || calls != 0 {
			t.Errorf("%d %s, usage was asked for %d times; want 200 with the holder, and no usage query", code, body, calls)
		}
		get(h, "/v1/explain?key=a")
		if calls == 0 {
			t.Error("usage was not queried; want a query by default")
		}
	})
}

// Every metric exists from the start. No label has text from a caller.
func TestMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, h := newHandler(t)
		l := transport.NewLimit("", transport.Inline, bucket.Limit{Count: 1, Window: 60_000})
		for range 3 {
			r := transport.Request{Deadline: time.Now().Add(time.Second), Checks: []transport.Check{{Key: []byte("secret-key"), Limits: []transport.Limit{l}, Hits: 1}}}
			n.Check(&r)
		}
		code, body := get(h, "/metrics")
		if code != 200 {
			t.Fatal(code, body)
		}
		for _, want := range []string{
			`stint_checks_total{allowed="true",via="holder"} 1`, `stint_checks_total{allowed="false",via="holder"} 2`,
			`stint_partitions_held 4093`, `stint_ready 1`, `stint_lines 1`, `stint_members{state="left"} 1`, `stint_members{state="dead"} 0`,
			`stint_http_answers_total{answer="ok",door="check"} 7`, `stint_partition_resets_total{cause="crash"} 0`, `go_goroutines`,
		} {
			if !strings.Contains(body, want) {
				t.Errorf("/metrics lacks %s", want)
			}
		}
		if strings.Contains(body, "secret-key") {
			t.Error("a key shows in the metrics")
		}
		for _, m := range regexp.MustCompile(`(?m)^(stint_\w+)`).FindAllString(body, -1) {
			if !regexp.MustCompile(`^stint_[a-z_]+$`).MatchString(m) {
				t.Errorf("metric name %s does not match stint_[a-z_]+", m)
			}
		}
	})
}

// Live members with another patience are counted, and /v1/members shows them. Members that have
// left, or do not tell their patience, are not counted.
func TestOtherPatience(t *testing.T) {
	gossip := lone{&members.View{Self: "a", Members: []members.Member{
		{Name: "a", StartID: 1, Patience: 1}, {Name: "b", StartID: 1, Patience: 3}, {Name: "c", StartID: 1, Patience: 1},
		{Name: "d", StartID: 1}, {Name: "e", StartID: 1, State: members.Dead, Patience: 3}, {Name: "f", StartID: 1, State: members.Suspect, Patience: 1.001},
	}}, make(chan struct{})}
	n, err := node.New(node.Config{Name: "a", StartID: 1, Gossip: gossip, MaxEntries: 1000,
		Timers:    hold.Patience(20), // a busy machine must not make it wait for itself
		Log:       slog.New(slog.DiscardHandler),
		NewClient: func(peer.ClientConfig) (*peer.Client, error) { return nil, errors.New("nobody to call") }})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	h := Handler(withDefaults(Config{Node: n}))
	if _, body := get(h, "/metrics"); !strings.Contains(body, "stint_members_other_patience 2\n") {
		t.Error("stint_members_other_patience is not 2; want b and f counted")
	}
	_, body := get(h, "/v1/members")
	var v adminapi.Members
	if err := json.Unmarshal([]byte(body), &v); err != nil {
		t.Fatal(err)
	}
	for i, want := range []float64{1, 3, 1, 0, 3, 1.001} {
		if got := v.Members[i].Patience; got != want {
			t.Errorf("%s: %v, want %v", v.Members[i].Name, got, want)
		}
	}
}

func TestForget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, h := newHandler(t)
		for _, c := range []struct {
			method, query string
			want          int
			says          string
		}{
			{"POST", "?name=gone", 200, `"forgotten":"gone"`},
			{"POST", "?name=a", 409, "alive"},
			{"POST", "?name=stranger", 409, "stranger"},
			{"POST", "?name=", 400, "NAME"},
			{"POST", "", 400, "NAME"},
			{"GET", "?name=gone", 405, ""},
		} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(c.method, "/v1/forget"+c.query, nil))
			if w.Code != c.want || !strings.Contains(w.Body.String(), c.says) {
				t.Errorf("%s %q: %d %s; want %d and %q", c.method, c.query, w.Code, w.Body, c.want, c.says)
			}
		}
	})
}

func TestAnythingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, h := newHandler(t)
		for _, c := range []struct {
			method, path string
			want         int
		}{{"POST", "/v1/members", 405}, {"GET", "/nothing", 404}} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil))
			if w.Code != c.want {
				t.Errorf("%s %s: %d, want %d", c.method, c.path, w.Code, c.want)
			}
		}
	})
}
