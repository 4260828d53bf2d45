package rls

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/testing/doortest"
	"github.com/stint-limiter/stint/transport/testing/fake"
	"github.com/stint-limiter/stint/transport/testing/testnode"
)

func short(r *rlsv3.RateLimitResponse) string {
	all := []string{r.OverallCode.String()}
	for _, s := range r.Statuses {
		one := s.Code.String()
		if l := s.CurrentLimit; l != nil {
			if l.Name != "" {
				one += " " + l.Name
			}
			one += fmt.Sprintf(" %d/%d%s left %d", l.RequestsPerUnit, max(l.UnitMultiplier.GetValue(), 1), l.Unit, s.LimitRemaining)
		} else if s.LimitRemaining == math.MaxUint32 {
			one += " unlimited"
		}
		all = append(all, one)
	}
	return strings.Join(all, "; ")
}

const messaging = `
name: messaging
domain: messaging_prod
rules:
  marketing: { descriptor: [kind=marketing, to], limits: 2/1d fixed_window, envoy_name: Marketing_Day }
  number:    { descriptor: to, limits: 5/1h }
  banned:    { descriptor: to=666, limits: blocked }
  staff:     { descriptor: to=1, limits: unlimited }
  quiet:     { descriptor: quiet, limits: 1/1m, shadow: true }
  long:      { descriptor: long, limits: 9/15m }
  big:       { descriptor: big, limits: 5/1h, cost: 3 }
headers: { X-Left: "${remaining}" }
denied: { headers: { Retry-After: "${retry_after}" }, body: "slow down" }
`

func TestResponses(t *testing.T) {
	w := newFixtureOver(t, testnode.New(), messaging)
	for _, c := range []struct{ request, want string }{
		{"kind=marketing,to=7|to=7", "OK; OK Marketing_Day 2/1DAY left 1; OK 5/1HOUR left 4"},
		{"kind=marketing,to=7|to=7", "OK; OK Marketing_Day 2/1DAY left 0; OK 5/1HOUR left 3"},
		// A denied call spends nothing, and each status tells its own state.
		{"kind=marketing,to=7|to=7", "OVER_LIMIT; OVER_LIMIT Marketing_Day 2/1DAY left 0; OK 5/1HOUR left 3"},
		{"to=7|kind=marketing,to=7", "OVER_LIMIT; OK 5/1HOUR left 3; OVER_LIMIT Marketing_Day 2/1DAY left 0"},
		{"to=7", "OK; OK 5/1HOUR left 2"},
		// No rule, no limit.
		{"kind=marketing", "OK; OK"},
		{"nothing=1|to=8", "OK; OK; OK 5/1HOUR left 4"},
		{"to=1", "OK; OK unlimited"},
		{"to=666", "OVER_LIMIT; OVER_LIMIT 0/1MINUTE left 0"},
		{"to=666+0", "OVER_LIMIT; OVER_LIMIT 0/1MINUTE left 0"},
		{"quiet=1", "OK; OK 1/1MINUTE left 0"},
		{"quiet=1", "OK; OK 1/1MINUTE left 0"},
		{"long=1", "OK; OK 9/15MINUTE left 8"},
		// Hits of one descriptor: several, a peek and a refund.
		{"to=9+3", "OK; OK 5/1HOUR left 2"},
		{"to=9+0", "OK; OK 5/1HOUR left 2"},
		{"to=9-2", "OK; OK 5/1HOUR left 4"},
		// A peek uses the rule's own cost.
		{"big=1+0", "OK; OK 5/1HOUR left 5"},
		{"big=1", "OK; OK 5/1HOUR left 2"},
		{"big=1+0", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 2"},
		// A charge is spent even if the limit is exhausted or another descriptor is denied.
		{"to=10+4", "OK; OK 5/1HOUR left 1"},
		{"to=10+3|to=11", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0; OK 5/1HOUR left 5"},
		{"to=10-2", "OK; OK 5/1HOUR left 0"},
		{"to=10-2", "OK; OK 5/1HOUR left 2"},
		{"to=12+9", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0"},
		{"to=12+0", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0"},
		{"kind=marketing,to=7|to=13+3|to=9-1", "OVER_LIMIT; OVER_LIMIT Marketing_Day 2/1DAY left 0; OK 5/1HOUR left 2; OK 5/1HOUR left 5"},
		{"to=13+0", "OK; OK 5/1HOUR left 2"},
	} {
		if got := w.call("messaging_prod", c.request); got != c.want {
			t.Errorf("%s: got\n     %s\nwant %s", c.request, got, c.want)
		}
	}
}

// Every response has the policy's headers. Only denials have the denial's headers and body.
func TestHeadersAndBody(t *testing.T) {
	w := newFixture(t, messaging)
	for i, want := range []string{
		"X-Left: 1 ", "X-Left: 0 ", "X-Left: 0 Retry-After: 59 Cache-Control: no-store Content-Type: text/plain; charset=utf-8 slow down",
	} {
		r, err := w.send(&rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: descriptors(t, "kind=marketing,to=7")})
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, h := range r.ResponseHeadersToAdd {
			got += h.Key + ": " + h.Value + " "
		}
		got += string(r.RawBody)
		if got != want {
			t.Errorf("answer %d has %q, want %q", i+1, got, want)
		}
		if reset := r.Statuses[0].DurationUntilReset.AsDuration(); reset != 59*time.Second {
			t.Errorf("response %d resets in %v, want 59s", i+1, reset)
		}
		if rule := r.DynamicMetadata.GetFields()["rule"].GetStringValue(); (rule == "marketing") != (i == 2) {
			t.Errorf("answer %d has the metadata %v", i+1, r.DynamicMetadata)
		}
	}
}

// The hits of the call count for each descriptor that has none of its own.
func TestHitsOfTheCall(t *testing.T) {
	w := newFixture(t, messaging)
	r, err := w.send(&rlsv3.RateLimitRequest{Domain: "messaging_prod", HitsAddend: 2, Descriptors: descriptors(t, "to=7|to=8+4")})
	if got, want := short(r), "OK; OK 5/1HOUR left 3; OK 5/1HOUR left 1"; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

// A descriptor's limit override replaces the rule's limit.
func TestLimitOfTheDescriptor(t *testing.T) {
	w := newFixture(t, messaging)
	send := func(text string, unit typev3.RateLimitUnit, n, times uint32) string {
		d := descriptors(t, text)
		d[0].Limit = &ratelimit.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: n, Unit: unit}
		if times > 0 {
			d[0].Limit.UnitMultiplier = wrapperspb.UInt32(times)
		}
		r, err := w.send(&rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: d})
		if err != nil {
			return status.Code(err).String()
		}
		return short(r)
	}
	for _, c := range []struct{ got, want string }{
		{send("to=7", typev3.RateLimitUnit_HOUR, 2, 0), "OK; OK 2/1HOUR left 1"},
		{w.call("messaging_prod", "to=7"), "OK; OK 5/1HOUR left 3"}, // the same counter
		{send("to=7", typev3.RateLimitUnit_HOUR, 2, 0), "OVER_LIMIT; OVER_LIMIT 2/1HOUR left 0"},
		{send("new=7,x=y", typev3.RateLimitUnit_MINUTE, 2, 10), "OK; OK 2/10MINUTE left 1"},
		{send("to=1", typev3.RateLimitUnit_MONTH, 2, 0), "OK; OK 2/1MONTH left 1"},
		{send("to=5", typev3.RateLimitUnit_DAY, 0, 0), "OVER_LIMIT; OVER_LIMIT 0/1DAY left 0"},
		// The rule's limits apply if the override is invalid.
		{send("to=14", typev3.RateLimitUnit_UNKNOWN, 9, 0), "OK; OK 5/1HOUR left 4"},
		{send("to=14", typev3.RateLimitUnit_YEAR, 9, 2), "OK; OK 5/1HOUR left 3"},
	} {
		if c.got != c.want {
			t.Errorf("got %s, want %s", c.got, c.want)
		}
	}
}

// Bad input gets an error of gRPC and spends nothing, and the connection goes on.
func TestBadInput(t *testing.T) {
	w := newFixture(t, messaging)
	good := descriptors(t, "to=7")
	entry := func(key, value string) []*ratelimit.RateLimitDescriptor {
		return append(descriptors(t, "to=7"), &ratelimit.RateLimitDescriptor{Entries: []*ratelimit.RateLimitDescriptor_Entry{{Key: key, Value: value}}})
	}
	many := func(n int) (all []*ratelimit.RateLimitDescriptor) {
		for range n {
			all = append(all, good...)
		}
		return all
	}
	for name, c := range map[string]struct {
		r    *rlsv3.RateLimitRequest
		want codes.Code
		says string
	}{
		"no domain":            {&rlsv3.RateLimitRequest{Descriptors: good}, codes.InvalidArgument, "domain is empty"},
		"another domain":       {&rlsv3.RateLimitRequest{Domain: "messaging", Descriptors: good}, codes.NotFound, `no policy has the domain "messaging"; loaded domains: messaging_prod`},
		"no descriptors":       {&rlsv3.RateLimitRequest{Domain: "messaging_prod"}, codes.InvalidArgument, "no descriptors"},
		"too many descriptors": {&rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: many(101)}, codes.InvalidArgument, "101 descriptors; the maximum is 100"},
		"a megabyte":           {&rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: entry("k", strings.Repeat("x", 1<<20))}, codes.ResourceExhausted, "larger than max"},
	} {
		if _, err := w.send(c.r); status.Code(err) != c.want || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: error %v, want %v with %q", name, err, c.want, c.says)
		}
	}
	if len(w.counter.Batches) > 0 {
		t.Errorf("bad input was counted: %v", w.counter.Batches)
	}
	if got, want := w.call("messaging_prod", "to=7"), "OK; OK 5/1HOUR left 4"; got != want {
		t.Errorf("after bad input: %s, want %s", got, want)
	}
	if s := w.door.Stats(); s.Bad != 4 || s.Allowed != 1 { // a message that is too large does not reach the door
		t.Errorf("Stats() = %+v, want 4 bad and 1 allowed", s)
	}
}

// Envoy fails open if its call fails, so a caller must not be able to make it fail. An invalid part
// of one descriptor does not affect the others.
func TestUnreadableParts(t *testing.T) {
	w := newFixtureOver(t, testnode.New(), messaging)
	limited := descriptors(t, "to=7")[0]
	send := func(first *ratelimit.RateLimitDescriptor) string {
		r, err := w.send(&rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: []*ratelimit.RateLimitDescriptor{first, limited}})
		if err != nil {
			return err.Error()
		}
		return short(r)
	}
	entry := func(key, value string) *ratelimit.RateLimitDescriptor {
		return &ratelimit.RateLimitDescriptor{Entries: []*ratelimit.RateLimitDescriptor_Entry{{Key: key, Value: value}}}
	}
	for i, first := range []*ratelimit.RateLimitDescriptor{
		{}, entry("", "x"), entry(strings.Repeat("k", 300), "x"), {Entries: slices.Repeat(entry("to", "8").Entries, 100)},
	} {
		if got, want := send(first), fmt.Sprintf("OK; OK; OK 5/1HOUR left %d", 4-i); got != want {
			t.Errorf("%.100v: %s, want %s", first, got, want)
		}
	}
	if got, want := send(entry("to", strings.Repeat("x", 70_000))), "OK; OK 5/1HOUR left 4; OK 5/1HOUR left 0"; got != want {
		t.Errorf("a long value: %s, want %s", got, want)
	}
	if got, want := send(entry("to", "8")), "OVER_LIMIT; OK 5/1HOUR left 5; OVER_LIMIT 5/1HOUR left 0"; got != want {
		t.Errorf("at the end: %s, want %s", got, want)
	}
}

// The bytes of a header need not be text.
func TestNotUTF8(t *testing.T) {
	w := newFixture(t, messaging)
	message := append([]byte{0x0a, 14}, "messaging_prod"...)
	message = append(message, 0x12, 9, 0x0a, 7, 0x0a, 2, 't', 'o', 0x12, 1, 0xff)
	for left := 4; left >= -1; left-- {
		var out []byte
		if err := w.conn.Invoke(t.Context(), rlsv3.RateLimitService_ShouldRateLimit_FullMethodName, &message, &out, grpc.ForceCodec(raw{})); err != nil {
			t.Fatal(err)
		}
		r := new(rlsv3.RateLimitResponse)
		if err := proto.Unmarshal(out, r); err != nil {
			t.Fatal(err)
		}
		want := fmt.Sprintf("OK; OK 5/1HOUR left %d", left)
		if left < 0 {
			want = "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0"
		}
		if got := short(r); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if key := string(w.counter.Batches[0][0].Key); key != `to="\xff"` {
		t.Errorf("key = %s, want the invalid byte escaped", key)
	}
}

// A raw is a codec that sends bytes as they are.
type raw struct{}

func (raw) Marshal(v any) ([]byte, error)      { return *v.(*[]byte), nil }
func (raw) Unmarshal(data []byte, v any) error { *v.(*[]byte) = data; return nil }
func (raw) Name() string                       { return "proto" }

// The deadline always leaves time for the response to reach Envoy.
func TestDeadline(t *testing.T) {
	now := time.Now()
	for allowed, want := range map[time.Duration]time.Duration{20 * time.Millisecond: Timeout, time.Second: 750 * time.Millisecond, time.Minute: time.Second, 8 * time.Millisecond: 6 * time.Millisecond, -time.Second: 0} {
		ctx, cancel := context.WithDeadline(t.Context(), now.Add(allowed))
		if got := deadline(ctx, now).Sub(now); got != want {
			t.Errorf("a call with %v gets %v, want %v", allowed, got, want)
		}
		cancel()
	}
	if got := deadline(t.Context(), now).Sub(now); got != Timeout {
		t.Errorf("a call without a deadline gets %v", got)
	}
}

// If no node can decide, failure_mode applies, and the response shows it.
func TestNobodyDecides(t *testing.T) {
	w := newFixture(t, messaging)
	for _, allow := range []bool{true, false} {
		w.counter.Answer = doortest.Unavailable(allow)
		r, err := w.send(&rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: descriptors(t, "to=7")})
		if err != nil {
			t.Fatal(err)
		}
		want := "OK; OK"
		if !allow {
			want = "OVER_LIMIT; OVER_LIMIT"
		}
		if got := short(r); got != want || r.DynamicMetadata.GetFields()["via"].GetStringValue() != "unavailable" {
			t.Errorf("failure_mode allow=%v: got %s, %v; want %s via unavailable", allow, got, r.DynamicMetadata, want)
		}
	}
	w.door.Missing = func(name string) bool { return name == "late" }
	if got, want := w.call("late", "to=7|to=8"), "OK; OK; OK"; got != want {
		t.Errorf("a policy that this node lacks: %s, want %s", got, want)
	}
	if s := w.door.Stats(); s.Unavailable != 3 || s.Unplanned != 1 {
		t.Errorf("Stats() = %+v, want 3 unavailable and 1 unplanned", s)
	}
}

// A response does not wait for slow refunds, which are still applied.
func TestSlowRefund(t *testing.T) {
	w := newFixture(t, messaging)
	proceed, refunded := make(chan struct{}), make(chan []transport.Check, 1)
	config := w.door.gate.Config
	config.Checker = fake.Func(func(r *transport.Request) {
		if r.Undo {
			<-proceed
			defer func() { refunded <- r.Checks }()
		}
		w.counter.Check(r)
	})
	w.door.gate = gate.New(config)
	w.call("messaging_prod", "to=7+5")
	for range 8 { // other calls must not get the memory that is still used
		if got, want := w.call("messaging_prod", "to=8|to=7"), "OVER_LIMIT; OK 5/1HOUR left 5; OVER_LIMIT 5/1HOUR left 0"; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
		w.call("messaging_prod", "long=3+0")
		proceed <- struct{}{}
		if back := <-refunded; len(back) != 1 || string(back[0].Key) != "to=8" || back[0].Hits != -1 {
			t.Fatalf("refunds = %v, want 1 hit for to=8", back)
		}
	}
}
