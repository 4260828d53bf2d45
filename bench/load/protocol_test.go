package load

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/vmihailenco/msgpack/v5"
	"google.golang.org/protobuf/proto"
)

type check struct {
	Key    string   `msgpack:"key"`
	Limits []string `msgpack:"limits"`
	Hits   int64    `msgpack:"hits"`
}

func TestRequestsHaveTheirKeysAndTerms(t *testing.T) {
	w, err := NewWorkload("mixed", 3, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	f := Native.template("a/", 3, w.Terms...)
	for _, keys := range [][]uint32{{0, 1, 2}, {4, 4, 99_999}, {3, 0, 12_345_679}} {
		var want []check
		for _, k := range keys {
			terms := w.TermsOf(k)
			want = append(want, check{fmt.Sprintf("a/%08d", k), terms.Limits, int64(terms.Hits)})
		}
		var q struct {
			Checks []check `msgpack:"checks"`
		}
		d := msgpack.NewDecoder(bytes.NewReader(f.fill(nil, keys)))
		d.DisallowUnknownFields(true)
		if err := d.Decode(&q); err != nil || !reflect.DeepEqual(q.Checks, want) {
			t.Errorf("got %v, %v, want %v", q.Checks, err, want)
		}
	}
}

func TestRequestsOfAnAPI(t *testing.T) {
	terms := newTerms(1, "100/1h")
	for path, p := range map[string]*Protocol{"/v1/auth?deny_status=403": &Auth, "/limits/100": &API} {
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(p.template("a/", 1, terms).fill(nil, []uint32{7}))))
		if err != nil || r.URL.String() != path || r.Header.Get("X-Api-Key") != "a/00000007" {
			t.Errorf("request = %+v, %v; want %s with the key a/00000007", r, err, path)
		}
	}
	var q rls.RateLimitRequest
	if err := proto.Unmarshal(RLS.template("a/", 2, newTerms(5, "100/1h")).fill(nil, []uint32{7, 8}), &q); err != nil ||
		q.Domain != "bench" || q.HitsAddend != 5 || len(q.Descriptors) != 2 {
		t.Errorf("request = %+v, %v; want the domain bench, 5 hits and 2 descriptors", &q, err)
	} else if e := q.Descriptors[1].Entries; e[1].Value != "/limits/100" || e[2].Value != "a/00000008" {
		t.Errorf("second descriptor = %+v, want /limits/100 and a/00000008", e)
	}
	for _, w := range workloads {
		if w.Plain() && (!strings.Contains(Policy(), w.Terms[0].path()+",") ||
			!strings.Contains(string(RatelimitConfig()), fmt.Sprintf(": %d}", w.Terms[0].Count()))) {
			t.Errorf("%s is in no policy", w.Name)
		}
	}
}

func TestUnsupportedWorkloads(t *testing.T) {
	for _, c := range []struct {
		p        *Protocol
		name     string
		batch    int
		supports bool
	}{{&Native, "mixed", 1000, true}, {&Gubernator, "mixed", 1, false}, {&Gubernator, "hot", 1000, true},
		{&API, "hot", 2, false}, {&RLS, "hot", 101, false}, {&Ratelimit, "hot", 1000, true}} {
		w, err := NewWorkload(c.name, c.batch, 1, 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, unable := c.p.supports(w).(Unsupported); unable == c.supports {
			t.Errorf("case %+v: supports() = %v, want supported = %v", c, c.p.supports(w), c.supports)
		}
	}
}

type decision struct {
	Allowed bool   `msgpack:"allowed"`
	Limit   uint32 `msgpack:"limit,omitempty"`
	By      string `msgpack:"by,omitempty"`
	Via     string `msgpack:"via"`
	Retry   uint64 `msgpack:"retry_ms"`
}

func encoded(t testing.TB, d ...decision) []byte {
	t.Helper()
	b, err := msgpack.Marshal(map[string][]decision{"decisions": d})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestReadDecisions(t *testing.T) {
	body := encoded(t,
		decision{true, 10, "10/1h", "holder", 0}, decision{false, 10, "10/1h", "denied-cache", 1 << 40},
		decision{true, 0, "", "unavailable", 0}, decision{false, 0, "", "full", 0},
		decision{true, 1, "1/1m", "by-telephone", 0},
	)
	replies := make([]Reply, 5)
	var via ViaCounts
	err := readDecisions(200, body, replies, &via)
	if want := []Reply{Admitted, Denied, Failed, Failed, Admitted}; err != nil || !reflect.DeepEqual(replies, want) {
		t.Errorf("got %v, %v; want %v", err, replies, want)
	}
	if want := (ViaCounts{1, 0, 1, 0, 1, 1, 1}); via != want {
		t.Errorf("via %v, want %v", via, want)
	}
	for n, part := range map[int][]byte{4: body, 6: body, 5: body[:len(body)-20]} {
		if readDecisions(200, part, make([]Reply, n), &via) == nil {
			t.Errorf("readDecisions() accepted %d bytes as %d decisions, want an error", len(part), n)
		}
	}
	if readDecisions(503, body, replies, &via) == nil {
		t.Error("readDecisions() accepted status 503, want an error")
	}
}

func TestCheckDoesNotAllocate(t *testing.T) {
	body := encoded(t, decision{true, 10, "10/1h", "holder", 0}, decision{false, 10, "10/1h", "lease", 5})
	replies, keys := make([]Reply, 2), []uint32{1, 2}
	var via ViaCounts
	w, _ := NewWorkload("mixed", 2, 1, 1)
	f := Native.template("p/", 2, w.Terms...)
	b := f.fill(nil, keys)
	if n := testing.AllocsPerRun(100, func() {
		b = f.fill(b[:0], keys)
		if err := readDecisions(200, body, replies, &via); err != nil {
			t.Error(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations per request, want 0", n)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(encoded(f, decision{true, 10, "10/1h", "holder", 0}, decision{}))
	f.Add([]byte("\xa7allowed"))
	f.Add([]byte("\xa7allowed\xc3\xa3via\xa9holder"))
	f.Add([]byte("\xa7allowed\xa3via\xa1x"))
	f.Add([]byte("\n\v\x10\x05\x18\x04 \xf0\xad\xfe\xbf\xa94"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, p := range []*Protocol{&Native, &Gubernator, &RLS, &ExtAuthz} {
			_ = p.read(200, b, make([]Reply, 1), new(ViaCounts)) // it only must not panic
		}
	})
}

func TestReadResponsesOfGubernator(t *testing.T) {
	replies := make([]Reply, 4)
	const responses = "\n\v\x10\x05\x18\x04 \xf0\xad\xfe\xbf\xa94" + "\n\v\b\x01\x10\x05 \xf0\xad\xfe\xbf\xa94" + "\n\x04*\x02no" + "\n\x142\x12\n\x03via\x12\vunavailable"
	if err := readResponses(200, []byte(responses), replies, nil); err != nil ||
		!reflect.DeepEqual(replies, []Reply{Admitted, Denied, Failed, Failed}) {
		t.Errorf("readResponses() = %v, %v; want admitted, denied, failed, failed", replies, err)
	}
	for cut := 1; cut < len(responses); cut++ {
		if err := readResponses(200, []byte(responses)[:cut], replies, nil); err == nil {
			t.Errorf("readResponses() accepted a response truncated to %d bytes, want an error", cut)
		}
	}
	if err := readResponses(200, []byte(responses), replies[:3], nil); err == nil || err == io.EOF {
		t.Error("readResponses() accepted an extra decision, want an error")
	}
}
