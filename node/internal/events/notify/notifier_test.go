package notify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const noticedPolicy = `
name: shop
attributes: { user: { header: X-User } }
key: [user]
rules: { all: { limits: [5/1m, 10/1d] } }
`

// StartNode starts a node alone, without policies. See node_test.go.
var StartNode func(*testing.T) transport.Checker

// lone is a ready node without peers.
type lone struct{ transport.Checker }

func (lone) Obstacles() []node.Obstacle { return nil }
func (lone) Query(context.Context, string, peer.QueryKind, []byte) ([]byte, error) {
	return nil, errors.New("the node is alone")
}

// shop returns the test policy with more lines appended.
func shop(t *testing.T, more string) *policyset.Set {
	t.Helper()
	path := filepath.Join(t.TempDir(), "shop.yaml")
	if err := os.WriteFile(path, []byte(noticedPolicy+more), 0o600); err != nil {
		t.Fatal(err)
	}
	set, err := policyset.New([]string{path}, nil, nil, nil, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// watching returns the watcher of a policy that has a webhook for these triggers. A watcher sends
// nothing.
func watching(t *testing.T, triggers string) *Watcher {
	t.Helper()
	return newWatcher(shop(t, "notify: [{ url: 'http://127.0.0.1:1', at: ["+triggers+"] }]").All())
}

// shopCheck returns the request that the policy plans for a user.
func shopCheck(t *testing.T, user string) *transport.Request {
	t.Helper()
	var limits []transport.Limit
	for _, text := range []string{"5/1m", "10/1d"} {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		limits = append(limits, transport.NewLimit("shop", "all", l))
	}
	return &transport.Request{Deadline: time.Now().Add(time.Second), Checks: []transport.Check{{Key: []byte("user=" + user), Hits: 1, Limits: limits}}}
}

func triggers(w *Watcher) (all []string) {
	for _, s := range w.drain() {
		for _, n := range s.events() {
			all = append(all, n.Limit+" "+n.Trigger)
		}
	}
	return all
}

// A would-be denial by a shadow rule causes one event a day, however often it occurs.
func TestWouldDenyEvents(t *testing.T) {
	w := watching(t, "denied, would-deny")
	now := time.Unix(1_800_000_000, 0)
	w.now = func() time.Time { return now }
	checker := StartNode(t)
	victim, calm := shopCheck(t, "42"), shopCheck(t, "7")
	for _, r := range []*transport.Request{victim, calm} {
		for i := range r.Checks[0].Limits {
			r.Checks[0].Limits[i].Shadow = true
		}
	}
	w.Check(checker, calm)
	w.Observe(recordOf(calm))
	ids := map[eventqueue.ID]string{}
	for range 20 {
		w.Check(checker, victim)
		w.Observe(recordOf(victim))
		now = now.Add(20 * time.Second) // so that it is noted again
		for _, s := range w.drain() {
			for _, n := range s.events() {
				ids[n.ID()] = n.Key + " " + n.Limit + " " + n.Trigger
			}
		}
	}
	if got := slices.Sorted(maps.Values(ids)); !slices.Equal(got, []string{"user=42 10/1d would-deny", "user=42 5/1m would-deny"}) {
		t.Errorf("events = %q; want one would-deny event for each of the two limits", got)
	}
}

// Triggers apply to all limits, not only the deciding one. A state below the triggers, or a
// repeated one, does not allocate.
func TestTriggersOfAllLimits(t *testing.T) {
	w := watching(t, "30%, 90%, denied")
	w.now = func() time.Time { return time.Unix(1_800_000_000, 0) }
	checker := StartNode(t)
	r := shopCheck(t, "42")
	for i, want := range [][]string{nil, {"5/1m 30%"}, {"10/1d 30%"}, nil, {"5/1m 30%", "5/1m 90%"}, {"5/1m 30%", "5/1m 90%", "5/1m denied"}, nil} {
		w.Check(checker, r)
		w.Observe(recordOf(r))
		if r.Checks[0].Each {
			t.Fatal("Check.Each is still set; want the request unchanged")
		}
		got := triggers(w)
		if len(got) != len(want) {
			t.Fatalf("after request %d: %q, want %q", i+1, got, want)
		}
		for k := range want {
			if got[k] != want[k] {
				t.Errorf("after request %d: %q, want %q", i+1, got, want)
			}
		}
	}
	r.Decisions[0].Each = nil
	if n := testing.AllocsPerRun(100, func() { w.Observe(recordOf(r)) }); n > 0 {
		t.Errorf("a repeated observation makes %v allocations; want 0", n)
	}
	if newWatcher(shop(t, "").All()) != nil {
		t.Error("policies without webhooks are watched")
	}
}

// A flood of denied keys cannot grow the buffer beyond its bound.
func TestObservationsAreBounded(t *testing.T) {
	w := watching(t, "80%, denied")
	r := shopCheck(t, "42")
	w.compare(&r.Checks[0], 0, &bucket.State{}, comparison{isFinal: true})
	if len(w.drain()) > 0 {
		t.Error("a limit that was not evaluated caused an observation; want none")
	}
	r.Decisions = []transport.Decision{{Outcome: bucket.Outcome{State: bucket.State{Limit: 5, Current: 5}}}}
	for i := range 3 * maxObservations {
		r.Checks[0].Key = []byte{byte(i), byte(i >> 8)}
		w.Observe(recordOf(r))
	}
	if n, dropped := len(w.drain()), w.policies[0].dropped.Load(); n != maxObservations || dropped < maxObservations {
		t.Errorf("%d observations kept and %d dropped; want maxObservations, and at least as many", n, dropped)
	}
}

// A key has recovered when its usage is below the lowest trigger.
func TestRecovery(t *testing.T) {
	n := &Notifier{c: Config{Policies: shop(t, "")}, node: lone{StartNode(t)}}
	for range 4 {
		n.node.Check(shopCheck(t, "42"))
	}
	list := []eventqueue.Delivery{{Event: eventqueue.Event{Policy: "shop", Rule: "all", Key: "user=42", Limit: "5/1m", Below: 80}}, {Event: eventqueue.Event{Policy: "shop", Rule: "all", Key: "user=42", Limit: "5/1m", Below: 90}}}
	if used, recovered := n.peekUsage(list); used[1] != 4 || recovered[0] || !recovered[1] {
		t.Errorf("peekUsage() = %v, %v; want 4 used, and only the second recovered", used, recovered)
	}
	for _, limit := range []string{transport.Blocked, "5/1m of_a_later_release"} {
		if _, recovered := n.peekUsage([]eventqueue.Delivery{{Event: eventqueue.Event{Policy: "shop", Rule: "all", Key: "user=42", Limit: limit, Below: 100}}}); recovered[0] {
			t.Errorf("the key has recovered under the limit %q; want false", limit)
		}
	}
}

func TestEventWindows(t *testing.T) {
	at := time.Date(2026, 12, 19, 10, 20, 30, 0, time.UTC) // a Saturday
	for text, want := range map[string]time.Time{
		"5/1h":                 at.Add(time.Hour),
		"5/1s":                 at.Add(time.Minute),
		"5/1s fixed_window":    at.Add(time.Minute),
		"5/1h fixed_window":    time.Date(2026, 12, 19, 11, 0, 0, 0, time.UTC),
		"5/1w fixed_window":    time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC),
		"5/month fixed_window": time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC),
		"5/1m token_bucket":    at.Add(time.Minute),
	} {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		number, until := windowOf(l, at)
		if !time.UnixMilli(until).Equal(want) {
			t.Errorf("%s: until %v, want %v", text, time.UnixMilli(until).UTC(), want)
		}
		if next, _ := windowOf(l, want); next != number+1 {
			t.Errorf("%s: window %d is followed by %d; want the next number", text, number, next)
		}
	}
}

// A crashed member is reported after a delay. One that left gracefully, has returned, or was dead
// before this node started is not.
func TestFaults(t *testing.T) {
	var f faults
	now := time.Unix(1, 0)
	view := func(states ...members.State) *members.View {
		v := &members.View{Self: "a", Members: []members.Member{{Name: "a", StartID: 1}}}
		for i, s := range states {
			v.Members = append(v.Members, members.Member{Name: string(rune('b' + i)), StartID: uint64(10 + i), State: s})
		}
		return v
	}
	poll := func(after time.Duration, v *members.View, obstacles ...node.Obstacle) (found string) {
		now = now.Add(after)
		for _, x := range f.poll(now, v, obstacles) {
			found += x.Key + " " + x.Rule + ";"
		}
		return found
	}
	poll(0, view(members.Alive, members.Alive, members.Dead))
	dead := view(members.Dead, members.Left, members.Dead)
	if got := poll(time.Second, dead) + poll(missingAfter-time.Second, dead); got != "" {
		t.Errorf("faults before missingAfter = %q; want none", got)
	}
	if got := poll(time.Second, dead); got != "b missing;" {
		t.Errorf("faults = %q; want b missing", got)
	}
	if got := poll(time.Second, view(members.Alive)); got != "" {
		t.Errorf("faults after the member returned = %q; want none", got)
	}
	if got := poll(time.Second, dead) + poll(missingAfter, &members.View{Self: "a"}); got != "" || len(f.live)+len(f.since) != 0 {
		t.Errorf("after the member was removed: faults %q, state %v; want both empty", got, f)
	}
	seeds, leaving := node.Obstacle{Cause: node.CauseSeeds, Text: "x"}, node.Obstacle{Cause: node.CauseLeaving, Text: "y"}
	poll(0, view(members.Alive), seeds, leaving)
	if got := poll(unreadyAfter, view(members.Alive), seeds, leaving); got != "a seeds;" {
		t.Errorf("faults of an unready node = %q; want only seeds", got)
	}
}

// A missing node causes an event.
func TestNodeFaultEvent(t *testing.T) {
	got := make(chan string, 10)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got <- string(body)
	}))
	defer hook.Close()
	policies := shop(t, fmt.Sprintf("notify: [{ url: %q, at: node-fault }]", hook.URL))
	n := New(Config{Self: eventqueue.Member{Name: "a", StartID: 1}, Private: true, Policies: policies, CertificateWarning: func(time.Time) string { return "" }, Log: slog.New(slog.DiscardHandler)})
	n.faults = faults{live: map[string]uint64{"b": 7}, since: map[[2]string]time.Time{{"b", missing}: time.Now().Add(-missingAfter)}}
	view := &members.View{Self: "a", Members: []members.Member{{Name: "a"}, {Name: "b", StartID: 7, State: members.Dead}}}
	n.Start(lone{StartNode(t)}, func() *members.View { return view })
	defer n.HandOver(t.Context())
	select {
	case body := <-got:
		if !strings.Contains(body, `"type":"node.fault"`) || !strings.Contains(body, `"node":"b","cause":"missing"`) {
			t.Errorf("the webhook got %s; want a node.fault event with the node b and the cause missing", body)
		}
	case <-time.After(time.Minute):
		t.Error("the webhook got nothing")
	}
}

// When two policies count one key, through a block or shared rules, the webhooks of both get an event.
func TestEachPolicyGetsAnEvent(t *testing.T) {
	var files []yamlfile.File
	for _, name := range []string{"shop", "web"} {
		files = append(files, yamlfile.File{Name: name + ".yaml", Src: []byte("name: " + name + "\nkey: ip\nrules: { all: { limits: 5/1m, shared: true } }\nnotify: [{ url: 'http://127.0.0.1:1', at: [denied, blocked] }]")})
	}
	policies, problems := policy.ParseAll(time.Now(), files)
	if problems.Err() {
		t.Fatal(problems)
	}
	w := newWatcher(policies)
	w.now = func() time.Time { return time.Unix(1_800_000_000, 0) }
	for _, p := range policies {
		c := policytest.Peeks(p)[0]
		c.Key = []byte("ip=192.0.2.1")
		w.Blocked(&c, c.Key, &overrides.Record{Stamp: 7})
		w.compare(&c, 0, &bucket.State{Limit: 5}, comparison{denied: true, isFinal: true})
	}
	if got, want := triggers(w), []string{" blocked", "5/1m denied", " blocked", "5/1m denied"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func recordOf(r *transport.Request) *lifetime.Record {
	return &lifetime.Record{Checks: r.Checks, Decisions: r.Decisions}
}

func TestWhatIsKeptForOthersReachesNoTrigger(t *testing.T) {
	w := watching(t, "80%")
	nothingRemains := transport.Decision{Outcome: bucket.Outcome{Allowed: true, State: bucket.State{Limit: 5, Current: 2}}}
	w.Observe(&lifetime.Record{Ending: lifetime.Answered, Checks: shopCheck(t, "42").Checks, Decisions: []transport.Decision{nothingRemains}})
	if seen := w.drain(); len(seen) != 0 {
		t.Errorf("with 2 of 5 hits spent, the observations are %+v, want none", seen)
	}
}

// Only hits that stay spent reach a trigger, in the window in which they were spent.
func TestTriggersFollowTheFinalRecord(t *testing.T) {
	plain := shopCheck(t, "42").Checks[0]
	reserve, settle, refund := plain, plain, plain
	reserve.Op, reserve.Refundable = bucket.Reserve, bucket.RefundableAll
	settle.Op, settle.Hits = bucket.Settle, bucket.AsReserved
	refund.Op, refund.Hits = bucket.Settle, 0
	full := []transport.Decision{{Outcome: bucket.Outcome{Allowed: true, State: bucket.State{Limit: 5, Current: 5}}}}
	decidedAt := time.Now().Add(-time.Hour)
	for name, x := range map[string]struct {
		ending      lifetime.Ending
		check       transport.Check
		settlements []transport.Check
		want        int
	}{
		"allowed":                  {lifetime.Answered, plain, nil, 1},
		"denied by another check":  {lifetime.Denied, plain, nil, 0},
		"not forwarded":            {lifetime.NotForwarded, plain, nil, 0},
		"a reservation that stays": {lifetime.Answered, reserve, []transport.Check{settle}, 1},
		"a refunded reservation":   {lifetime.Answered, reserve, []transport.Check{refund}, 0},
	} {
		w := watching(t, "80%")
		w.Observe(&lifetime.Record{
			Ending: x.ending, DecidedAt: decidedAt, Checks: []transport.Check{x.check}, Decisions: full, Costs: []int64{1},
			Settlements: x.settlements, Settled: full,
		})
		seen := w.drain()
		if len(seen) != x.want {
			t.Errorf("%s: %d observations, want %d", name, len(seen), x.want)
		}
		if len(seen) > 0 && x.settlements == nil && seen[0].Seen != decidedAt.UnixMilli() {
			t.Errorf("%s: seen at %d, want the time of the decision, %d", name, seen[0].Seen, decidedAt.UnixMilli())
		}
	}
}

// Reservations that deny a request may all be refunded, so the denial reaches no percentage.
func TestADenialByReservations(t *testing.T) {
	w, r := watching(t, "80%, denied"), shopCheck(t, "42")
	r.Checks[0].Op, r.Checks[0].Refundable = bucket.Reserve, bucket.RefundableAll
	r.Decisions = []transport.Decision{{Outcome: bucket.Outcome{State: bucket.State{Limit: 5, Current: 5}}}}
	w.Observe(&lifetime.Record{Ending: lifetime.Denied, Checks: r.Checks, Decisions: r.Decisions})
	var got []string
	for _, s := range w.drain() {
		for _, event := range s.events() {
			got = append(got, event.Trigger)
		}
	}
	if !slices.Equal(got, []string{"denied"}) {
		t.Errorf("triggers = %q, want only denied", got)
	}
}
