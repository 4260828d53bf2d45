package rls

import (
	"bytes"
	"strings"
	"testing"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/testing/doortest"
	"github.com/stint-limiter/stint/transport/testing/testnode"
)

// wireModes has the values of QuotaMode in rls.proto.
var wireModes = map[string]byte{"DEFAULT": 0, "CHECK_AND_CONSUME": 1, "CHECK": 2, "CONSUME": 3, "a later mode": 4}

// The tags of quota_mode on the wire: a varint in field 4 of the request, and in field 8 of the response.
const requestModeTag, responseModeTag = 0x20, 0x40

func inMode(mode string, r *rlsv3.RateLimitRequest) *rlsv3.RateLimitRequest {
	r.ProtoReflect().SetUnknown([]byte{requestModeTag, wireModes[mode]})
	return r
}

// callInMode is call with a quota_mode, which the response must repeat.
func (w *fixture) callInMode(mode, domain, text string) string {
	w.t.Helper()
	out, err := w.send(inMode(mode, &rlsv3.RateLimitRequest{Domain: domain, Descriptors: descriptors(w.t, text)}))
	if err != nil {
		w.t.Fatal(err)
	}
	wantMode(w.t, out, mode)
	return short(out)
}

func wantMode(t testing.TB, out *rlsv3.RateLimitResponse, mode string) {
	t.Helper()
	want := []byte{responseModeTag, wireModes[mode]}
	if mode == "DEFAULT" {
		want = nil
	}
	if got := out.ProtoReflect().GetUnknown(); !bytes.Equal(got, want) {
		t.Errorf("the response to a call in mode %s has the further fields % x, want % x", mode, got, want)
	}
}

func TestQuotaModes(t *testing.T) {
	w := newFixtureOver(t, testnode.New(), messaging)
	for i, c := range []struct{ mode, request, want string }{
		// CHECK says whether its hits fit, and what remains without them.
		{"CHECK", "to=7", "OK; OK 5/1HOUR left 5"},
		{"CHECK", "to=7+5", "OK; OK 5/1HOUR left 5"},
		{"CHECK", "to=7+6", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 5"},
		{"DEFAULT", "to=7", "OK; OK 5/1HOUR left 4"},
		{"CHECK_AND_CONSUME", "to=7", "OK; OK 5/1HOUR left 3"},
		{"CHECK", "to=7+0", "OK; OK 5/1HOUR left 3"},
		{"CHECK", "to=7+3", "OK; OK 5/1HOUR left 3"},
		{"CHECK", "to=7+4|to=8+2", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 3; OK 5/1HOUR left 5"},
		{"CHECK", "to=7+18446744073709551615", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 3"},
		{"DEFAULT", "to=7|to=8", "OK; OK 5/1HOUR left 2; OK 5/1HOUR left 4"},
		// Each hit has the rule's cost of 3.
		{"CHECK", "big=1", "OK; OK 5/1HOUR left 5"},
		{"CHECK", "big=1+2", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 5"},
		// Rules that count nothing, or deny nothing.
		{"CHECK", "nothing=1|to=1", "OK; OK; OK unlimited"},
		{"CHECK", "to=666", "OVER_LIMIT; OVER_LIMIT 0/1MINUTE left 0"},
		{"CHECK", "quiet=1+9", "OK; OK 1/1MINUTE left 1"},
		{"CHECK", "quiet=1", "OK; OK 1/1MINUTE left 1"},
		// CONSUME spends even a single hit, over the limit and beside a denial.
		{"CONSUME", "to=9+5", "OK; OK 5/1HOUR left 0"},
		{"CHECK", "to=9", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0"},
		{"CHECK", "to=9+0", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0"}, // like any peek; envoyproxy/ratelimit says OK
		{"CONSUME", "to=9|to=10", "OVER_LIMIT; OVER_LIMIT 5/1HOUR left 0; OK 5/1HOUR left 4"},
		{"CONSUME", "to=9-2", "OK; OK 5/1HOUR left 1"},
		{"CONSUME", "to=10+0", "OK; OK 5/1HOUR left 4"},
	} {
		if got := w.callInMode(c.mode, "messaging_prod", c.request); got != c.want {
			t.Errorf("call %d, %s %s: got\n     %s\nwant %s", i+1, c.mode, c.request, got, c.want)
		}
	}
}

func TestACheckIsNoAttempt(t *testing.T) {
	w := newFixtureOver(t, testnode.New(), "name: shop\nrules:\n  login: { descriptor: user, limits: 2/1h lockout=2h }")
	w.call("shop", "user=ann")
	for range 3 {
		w.callInMode("CHECK", "shop", "user=ann+2")
	}
	if got, want := w.call("shop", "user=ann"), "OK; OK 2/1HOUR left 0"; got != want {
		t.Errorf("after denied calls in mode CHECK: got %s, want %s", got, want)
	}
}

// A recordingNode counts what a node would add to its usage.
type recordingNode struct {
	*testnode.Node
	records, denials int
}

func (n *recordingNode) Check(r *transport.Request) {
	if booking := lifetime.BookingOf(r); booking != nil {
		booking.Accept(n)
	} else if !r.Unrecorded {
		n.records++
	}
	n.Node.Check(r)
}

func (n *recordingNode) Record(r *lifetime.Record) {
	n.records++
	if r.Ending != lifetime.Admitted {
		n.denials++
	}
}

func (n *recordingNode) Running(int) {}

func TestOnlyConsumedHitsAreRecorded(t *testing.T) {
	node, policies := &recordingNode{Node: testnode.New()}, doortest.Policies(t, messaging)
	p := policies()[0]
	p.Watch(time.Now())
	d := New(Config{Checker: node, Policies: policies})
	send := func(mode, text string) {
		if _, err := d.ShouldRateLimit(t.Context(), inMode(mode, &rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: descriptors(t, text)})); err != nil {
			t.Fatal(err)
		}
	}
	send("CONSUME", "to=7+5")
	send("CONSUME", "to=7") // over the limit, but served
	for _, text := range []string{"to=7", "to=8", "to=8+3", "to=8+9", "to=1", "to=666", "nothing=1"} {
		send("CHECK", text)
	}
	send("CONSUME", "to=7+0")

	if node.records != 2 || node.denials != 0 {
		t.Errorf("the node has %d records with %d denials, want 2 with none", node.records, node.denials)
	}
	_, counts := p.Evidence()
	if got := counts.Rules["number"]; got.Requests() != 2 || got.Denied != 0 {
		t.Errorf("the rule has %d requests with %d denials, want 2 with none", got.Requests(), got.Denied)
	}
}

func TestBadQuotaModes(t *testing.T) {
	w := newFixture(t, messaging)
	for _, c := range []struct{ mode, request, says string }{
		{"a later mode", "to=7", "unknown quota_mode 4"},
		{"CHECK", "to=7|to=8-1", "CHECK cannot refund"},
	} {
		_, err := w.send(inMode(c.mode, &rlsv3.RateLimitRequest{Domain: "messaging_prod", Descriptors: descriptors(t, c.request)}))
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s %s: error %v, want InvalidArgument with %q", c.mode, c.request, err, c.says)
		}
	}
	if len(w.counter.Batches) > 0 {
		t.Errorf("bad input was counted: %v", w.counter.Batches)
	}
}

func TestTheFailureModeRepeatsTheQuotaMode(t *testing.T) {
	w := newFixture(t, messaging)
	w.counter.Answer = doortest.Unavailable(false)
	w.door.Missing = func(name string) bool { return name == "late" }
	for domain, want := range map[string]string{"messaging_prod": "OVER_LIMIT; OVER_LIMIT", "late": "OK; OK"} {
		if got := w.callInMode("CHECK", domain, "to=7"); got != want {
			t.Errorf("%s: got %s, want %s", domain, got, want)
		}
	}
}

// A caller must not be able to switch off the mode with the bytes of a header.
func TestQuotaModeBesideInvalidUTF8(t *testing.T) {
	w := newFixture(t, messaging)
	message := append([]byte{0x0a, 14}, "messaging_prod"...)
	message = append(message, 0x12, 9, 0x0a, 7, 0x0a, 2, 't', 'o', 0x12, 1, 0xff, requestModeTag, wireModes["CHECK"])
	var response []byte
	if err := w.conn.Invoke(t.Context(), rlsv3.RateLimitService_ShouldRateLimit_FullMethodName, &message, &response, grpc.ForceCodec(raw{})); err != nil {
		t.Fatal(err)
	}
	out := new(rlsv3.RateLimitResponse)
	if err := proto.Unmarshal(response, out); err != nil {
		t.Fatal(err)
	}
	wantMode(t, out, "CHECK")
	if got, want := short(out), "OK; OK 5/1HOUR left 5"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
