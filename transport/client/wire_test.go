package client

import (
	"bytes"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

func callOf(t testing.TB, n int) *call {
	t.Helper()
	limits, err := transport.NewLimitCache().Limits([][]byte{[]byte("100/1m")})
	if err != nil {
		t.Fatal(err)
	}
	k := newCall()
	for range n {
		k.addCheck(&Client{}, []byte("k"), limits, 1, 0, false, jobOf{})
	}
	k.decisions = make([]Decision, n)
	return k
}

// The decoder reads what a reflective encoder writes, for every field and every width of number.
func TestDecode(t *testing.T) {
	type m = map[string]any
	for _, x := range []struct {
		wire any
		want Decision
	}{
		{m{"allowed": true}, Decision{Allowed: true}},
		{m{"allowed": false, "via": "unavailable"}, Decision{Via: transport.ViaUnavailable}},
		{m{"allowed": false, "send_plain_key": true}, Decision{wantsPlainKey: true}},
		{m{"allowed": true, "limit": uint32(math.MaxUint32), "remaining": uint16(700), "reset_ms": uint64(86400000), "retry_ms": int64(0), "by": "100/1m", "via": "lease"},
			Decision{Allowed: true, Limit: math.MaxUint32, Remaining: 700, Reset: 24 * time.Hour, By: "100/1m", Via: transport.ViaLease}},
		{m{"allowed": false, "never": true, "via": "claimed", "retry_ms": uint64(math.MaxUint64)}, Decision{Never: true, Via: transport.ViaClaimed, Retry: maxWait}},
		{m{"allowed": true, "receipt": "660d3d3aa8a23001"}, Decision{Allowed: true, Receipt: 0x660d3d3aa8a23001}},
		{m{"allowed": false, "rule": "r", "current": 12345678901, "shadow": []string{"a", "b"}, "status": 429, "headers": m{"Retry-After": "3"}, "body": "no\n", "by": "9/1h"},
			Decision{Rule: "r", Current: 12345678901, Shadow: []string{"a", "b"}, By: "9/1h", Answer: &Answer{429, []Header{{"Retry-After", "3"}}, []byte("no\n")}}},
		{m{"allowed": true, "later": m{"x": []any{1, -7, 1.5, float32(2), nil, true, "s", []byte("b"), m{"y": strings.Repeat("z", 300)}}}, "via": "a word of later days"},
			Decision{Allowed: true}},
	} {
		body, err := msgpack.Marshal(m{"decisions": []any{x.wire, x.wire}, "more": m{"a": 1}})
		if err != nil {
			t.Fatal(err)
		}
		k := callOf(t, 2)
		if _, err := readResponse(body, []*call{k}); err != nil {
			t.Errorf("readResponse(%v): %v", x.wire, err)
		} else if !reflect.DeepEqual(k.decisions[1], x.want) {
			t.Errorf("%v: %+v, not %+v", x.wire, k.decisions[1], x.want)
		}
		for cut := range body {
			if _, err := readResponse(body[:cut], []*call{callOf(t, 2)}); err == nil {
				t.Errorf("%v: cut at %d of %d, and good", x.wire, cut, len(body))
			}
		}
	}
	for _, bad := range []any{
		m{}, m{"decisions": []any{}}, m{"decisions": []any{m{}}}, m{"decisions": []any{m{"allowed": 1}}}, m{"decisions": m{"allowed": true}},
		m{"decisions": []any{m{"allowed": true, "limit": -1}}}, m{"decisions": []any{m{"allowed": true, "limit": uint64(1) << 32}}},
		m{"decisions": []any{m{"allowed": true, "receipt": "xyz"}}}, m{"decisions": []any{m{"allowed": true, "limit": 1.5}}},
		m{"decisions": []any{m{"allowed": true}, m{"allowed": true}}}, []any{}, "decisions",
		m{"decisions": []any{m{"allowed": true}}, "deep": []any{[]any{[]any{[]any{[]any{[]any{[]any{[]any{[]any{}}}}}}}}}},
	} {
		body, err := msgpack.Marshal(bad)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := readResponse(body, []*call{callOf(t, 1)}); err == nil {
			t.Errorf("readResponse(%v) succeeded, want an error", bad)
		}
	}
}

// Wrong lengths cost no memory.
func TestOversizedLengthsInResponse(t *testing.T) {
	for _, body := range []string{
		"\xdf\xff\xff\xff\xff", "\x81\xa9decisions\xdd\xff\xff\xff\xff", "\x81\xa9decisions\x91\xdf\x7f\xff\xff\xff",
		"\x81\xdb\xff\xff\xff\xff", "\x81\xa9decisions\x91\x82\xa7allowed\xc3\xa6shadow\xdd\x00\xff\xff\xff",
		"\x81\xa9decisions\x91\x82\xa7allowed\xc3\xa7headers\xdf\x00\xff\xff\xff", "\x81\xa9decisions\x91\x82\xa7allowed\xc3\xa4body\xc6\xff\xff\xff\xff",
		"\x81\xa1x" + strings.Repeat("\x91", 1000),
	} {
		k := callOf(t, 1)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 100 {
			if _, err := readResponse([]byte(body), []*call{k}); err == nil {
				t.Errorf("readResponse(%q) succeeded, want an error", body)
			}
		}
		runtime.ReadMemStats(&after)
		if grown := after.TotalAlloc - before.TotalAlloc; grown > 1<<20 {
			t.Errorf("readResponse(%q) allocated %d bytes, want at most 1 MiB", body, grown)
		}
	}
}

// randomID stands for an ID that the client draws.
const randomID = "................"

// The encoder writes every field of package wire, under the same name.
func TestEncode(t *testing.T) {
	type check = wire.Check
	n := func(n int64) *int64 { return &n }
	c := &Client{limitCache: transport.NewLimitCache()}
	k := newCall()
	long := map[string]string{"path": "/" + strings.Repeat("x", 70), "body": strings.Repeat("y", 3000)}
	for i := range 20 {
		long[strings.Repeat("n", i+1)] = "v"
	}
	var want []check
	for _, x := range []struct {
		check Check
		want  check
	}{
		{Check{Key: "k", Limits: []string{"100/1m", " 1000/60m "}}, check{Key: "k", Limits: []string{"100/1m", "1000/1h"}}},
		{Check{Key: strings.Repeat("k", 300), Limits: []string{"20/1m", "10/1m"}, Hits: 2}, check{Key: strings.Repeat("k", 300), Limits: []string{"10/1m"}, Hits: n(2)}},
		{Check{Key: "k", Limits: []string{"1/1s"}, Peek: true}, check{Key: "k", Limits: []string{"1/1s"}, Hits: n(0)}},
		{Check{Key: "k", Limits: []string{"1/1s"}, Hits: 4294967295, WantReceipt: true}, check{Key: "k", Limits: []string{"1/1s"}, Hits: n(4294967295), Receipt: true}},
		{Check{Key: "k", Limits: []string{"1/1s"}, Hits: -4294967295, Receipt: 0xbeef}, check{Key: "k", Limits: []string{"1/1s"}, Hits: n(-4294967295), Receipt: "beef", ID: randomID}},
		{Check{Attributes: long, Policy: "p", Render: true, Hits: 200}, check{Attributes: long, Policy: "p", Render: true, Hits: n(200)}},
		{Check{Attributes: map[string]string{"a": "b"}}, check{Attributes: map[string]string{"a": "b"}}},
		{Check{Key: "k", Limits: []string{"5/1h distinct"}, Value: "ann"}, check{Key: "k", Limits: []string{"5/1h distinct"}, Value: "ann"}},
		{Check{Key: "k", Limits: []string{"9/1s"}, Tenant: "acme", Weight: 300}, check{Key: "k", Limits: []string{"9/1s"}, Tenant: "acme", Weight: 300}},
		{Check{Key: "k", Limits: []string{"1/1s"}, ID: "j", Op: Charge}, check{Key: "k", Limits: []string{"1/1s"}, ID: "j", Charge: true}},
		{Check{Key: "k", Limits: []string{"1/1s"}, ID: "j", Op: Reserve}, check{Key: "k", Limits: []string{"1/1s"}, ID: "j", Reserve: true}},
		{Check{Key: "k", Limits: []string{"1/1s"}, ID: "j", Op: Settle}, check{Key: "k", Limits: []string{"1/1s"}, ID: "j", Settle: true, Hits: n(0)}},
		{Check{Key: "k", Limits: []string{exports}, ID: "j", Op: Renew}, check{Key: "k", Limits: []string{exports}, ID: "j", Renew: true}},
	} {
		if err := c.add(k, &x.check, nil); err != nil {
			t.Errorf("add(%+v): %v", x.check, err)
		}
		want = append(want, x.want)
	}
	waiter := &transport.Waiter{ID: 0xbeef, Waited: 2 * time.Second, Left: time.Hour}
	if err := c.add(k, &Check{Key: "k", Limits: []string{"9/1s"}, Tenant: "acme", Headroom: "12.5%"}, waiter); err != nil {
		t.Error(err)
	}
	turn := &wire.Turn{ID: "000000000000beef", WaitedMS: 2000, WaitMS: 300_000}
	want = append(want, check{Key: "k", Limits: []string{"9/1s"}, Tenant: "acme", Weight: 1, Headroom: "12.5%", Turn: turn})
	limits, _ := c.limitCache.LimitsOf([]string{"9/1s"})
	k.addCheck(c, []byte("k"), limits, 1, 0, false, jobOf{isUnrecorded: true})
	want = append(want, check{Key: "k", Limits: []string{"9/1s"}, Record: new(false)})
	shared := transport.NewLimit("shop", "all", limits[0].Limit)
	shared.Share()
	k.addCheck(c, []byte("k"), []transport.Limit{shared}, 1, 0, false, jobOf{})
	want = append(want, check{Key: "k", Limits: []string{"9/1s"}, Rule: &wire.CheckRule{Shared: &wire.SharedRule{Policy: "shop", Rule: "all"}}})
	k.addPause(new(transport.NewPause([]byte("k"), 1500*time.Microsecond)))
	want = append(want, check{Key: "k", PauseMS: n(2)})
	l := stream{c: c, inFlight: []*call{k}}
	node := newNode(c, "host:7070")
	request := l.writeRequest(node, 200*time.Millisecond)
	head, body, _ := bytes.Cut(request, []byte("\r\n\r\n"))
	if lines := strings.Split(string(head), "\r\n"); lines[0] != "POST /v1/check HTTP/1.1" || lines[1] != "Host: host:7070" {
		t.Errorf("request head = %q, want POST /v1/check for host:7070", lines)
	}
	var got wire.Request
	words := msgpack.NewDecoder(bytes.NewReader(body))
	words.SetCustomStructTag("json")
	words.DisallowUnknownFields(true)
	if err := words.Decode(&got); err != nil || got.Timeout != 175 {
		t.Errorf("Decode() = %v with timeout %d, want 175", err, got.Timeout)
	}
	if at := slices.IndexFunc(want, func(c check) bool { return c.ID == randomID }); len(got.Checks[at].ID) == len(randomID) {
		want[at].ID = got.Checks[at].ID
	}
	if !reflect.DeepEqual(got.Checks, want) {
		t.Errorf("%+v\nnot %+v", got.Checks, want)
	}

	k, l.sendsPlainKeys = callOf(t, 1), true
	k.items[0].plainKey, l.inFlight[0] = "key=ann", k
	_, body, _ = bytes.Cut(l.writeRequest(node, time.Second), []byte("\r\n\r\n"))
	var repeat wire.Request
	words.ResetReader(bytes.NewReader(body))
	want = []check{{Key: "k", Limits: []string{"100/1m"}, PlainKey: "key=ann"}}
	if err := words.Decode(&repeat); err != nil || !reflect.DeepEqual(repeat.Checks, want) {
		t.Errorf("the repeat of an ask is %+v, %v; want %+v", repeat.Checks, err, want)
	}
	hasEachField(t, slices.Concat(got.Checks, repeat.Checks)...)
}

// The decoder knows every field of package wire.
func TestDecodeEveryField(t *testing.T) {
	all := wire.Decision{Allowed: true, By: "100/1m", Limit: 100, Remaining: 7, ResetMS: 1, RetryMS: 2, Via: "lease", Never: true, Repeat: true, Settled: new(true),
		Receipt: "beef", Rule: "r", Current: 93, Shadow: []string{"a"}, Status: 429, Headers: map[string]string{"A": "b"}, Body: "no",
		WaitedMS: 3, Queued: new(true), Paused: new(true), Error: "why", Unrecorded: true}
	hasEachField(t, all, wire.Decision{SendPlainKey: true}) // that is no decision, and TestDecode has it
	var body bytes.Buffer
	words := msgpack.NewEncoder(&body)
	words.SetCustomStructTag("json")
	if err := words.Encode(wire.Answer{Decisions: []wire.Decision{all}}); err != nil {
		t.Fatal(err)
	}
	want := Decision{Allowed: true, By: "100/1m", Limit: 100, Remaining: 7, Reset: time.Millisecond, Retry: 2 * time.Millisecond, Via: transport.ViaLease, Never: true,
		Repeat: true, Settled: true, Receipt: 0xbeef, Rule: "r", Current: 93, Shadow: []string{"a"}, Answer: &Answer{429, []Header{{"A", "b"}}, []byte("no")},
		turn: bucket.Queued, Paused: true, failure: "why"}
	k := callOf(t, 1)
	if _, err := readResponse(body.Bytes(), []*call{k}); err != nil || !reflect.DeepEqual(k.decisions[0], want) {
		t.Errorf("readResponse() = %+v, %v; want %+v", k.decisions[0], err, want)
	}
	if k.items[0].isInUsage {
		t.Error("an unrecorded check counts as being in the usage")
	}
}

// hasEachField fails if no example sets some field, so a new field in package wire fails the test
// until the client supports it.
func hasEachField[T any](t *testing.T, examples ...T) {
	t.Helper()
	for field := range reflect.TypeFor[T]().Fields() {
		if !slices.ContainsFunc(examples, func(e T) bool { return !reflect.ValueOf(e).FieldByIndex(field.Index).IsZero() }) {
			t.Errorf("no example has %s", field.Name)
		}
	}
}

// Any bytes give an error or decisions. There is no panic, and no more memory is used than the
// bytes need.
func FuzzAnswer(f *testing.F) {
	for _, v := range []any{
		map[string]any{"decisions": []any{map[string]any{"allowed": true, "limit": 100, "remaining": 99, "reset_ms": 60000, "retry_ms": 0, "by": "100/1m", "via": "holder"}}},
		map[string]any{"decisions": []any{map[string]any{"allowed": false, "headers": map[string]string{"A": "b"}, "body": "x", "shadow": []string{"s"}, "z": []any{1.5, nil}}}},
	} {
		b, err := msgpack.Marshal(v)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		k := callOf(t, 1)
		_, err := readResponse(body, []*call{k})
		d := &k.decisions[0]
		if err == nil && (d.Retry < 0 || d.Reset < 0 || d.Retry > maxWait || d.Via.String() == "unknown") {
			t.Fatalf("decision = %+v, want durations in range and a known Via", d)
		}
		size := len(d.By) + len(d.Rule)
		for _, s := range d.Shadow {
			size += len(s)
		}
		if d.Answer != nil {
			size += len(d.Answer.Body)
			for _, h := range d.Answer.Headers {
				size += len(h.Name) + len(h.Value)
			}
		}
		if size > len(body) {
			t.Fatalf("%d bytes of text from %d", size, len(body))
		}
	})
}
