package usagehistory

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

var (
	quiet  = slog.New(slog.DiscardHandler)
	search = usage.Rule{Policy: "shop", Rule: "search"}
	login  = usage.Rule{Policy: "shop", Rule: "login"}
	monday = time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
)

const responseLimit = 1 << 20 // for a response

// slice returns a slice in which a key had some allowed requests of two hits each, and one denial.
func slice(begins time.Time, key string, rule usage.Rule, allowed int64) *usage.Slice {
	c := usage.Counts{Allowed: allowed, Denied: 1, Hits: 2 * allowed}
	return &usage.Slice{Begins: begins, Ends: begins.Add(usage.SliceTime), Sums: usage.Sums{
		Entries: []usage.Entry{{Key: key, Rule: rule, Counts: c}}, Rules: []usage.RuleTotal{{Rule: rule, Counts: c}}}}
}

// add stores a slice without a recorder.
func (h *History) add(s *usage.Slice) {
	h.addSlice(s)
	h.Maintain(s.Ends)
}

var starts atomic.Uint64

// newHistory returns the history of a new run of the node n0.
func newHistory(path string, keys int) *History { return newRun("n0", path, keys) }

func newRun(node, path string, keys int) *History {
	began := monday.Add(-2 * time.Hour)
	self := RunID{node, uint64(began.UnixNano()) + starts.Add(1)}
	return New(Config{Self: self, Path: path, Keys: keys, Recorder: usage.NewRecorder(monday, Capacity(keys).Customers), Log: quiet}, began)
}

// shrunk divides the bounds of a new history by shrink.
func shrunk(h *History) *History {
	h.capacity.Customers /= shrink
	h.capacity.Addresses /= shrink
	h.memory /= shrink
	h.Recorder = usage.NewRecorder(monday, h.capacity.Customers)
	return h
}

// sourceOf lets a history in memory stand for a stored one.
func sourceOf(h *History) Source {
	source := plainSourceOf(h)
	return func(ctx context.Context, q Request) (a Response, err error) {
		if a, err = source(ctx, q); err == nil && a.Catalog != nil {
			a.Catalog, err = rewrite(a.Catalog, func(c *catalog) { c.IsInMemory = false })
		}
		return a, err
	}
}

func plainSourceOf(h *History) Source {
	return RemoteSource(func(ctx context.Context, question []byte) ([]byte, error) {
		return h.HandleEncoded(ctx, question, responseLimit)
	})
}

// ownRun returns the value of NodeQuery.Runs that selects what a history has counted itself.
func ownRun(h *History) []byte {
	return fmt.Appendf(nil, `[{"node":%q,"start":%d}]`, h.Self.Node, h.Self.Start)
}

// runQuery queries some histories as the nodes of one cluster.
func runQuery(t *testing.T, now time.Time, q Query, nodes ...*History) Result {
	t.Helper()
	if err := q.Check(); err != nil {
		t.Fatal(err)
	}
	sources := map[string]Source{}
	for i, h := range nodes {
		sources[fmt.Sprint("n", i)] = sourceOf(h)
	}
	return q.Ask(t.Context(), now, sources, nil)
}

// rows writes the rows of a result as "10:00 user=1 search 6/1/12".
func rows(r Result, layout string) string {
	var out []string
	for _, p := range r.Periods {
		for _, e := range p.Entries {
			out = append(out, strings.TrimSpace(fmt.Sprintf("%s %s %s %d/%d/%d", p.From.Format(layout), e.Key, e.Rule.Rule, e.Allowed, e.Denied, e.Hits)))
		}
	}
	return strings.Join(out, ", ")
}

// The same requests can be seen by minute, by hour, by day and as a total, of all nodes, and by rule.
func TestUnits(t *testing.T) {
	a, b := newHistory("", DayKeys), newHistory("", DayKeys)
	morning := monday.Add(10 * time.Hour)
	a.add(slice(morning, "user=1", search, 5))
	a.add(slice(morning.Add(50*time.Second), "user=1", search, 1))
	a.add(slice(morning.Add(time.Minute), "user=2", login, 3))
	b.add(slice(morning.Add(61*time.Minute), "user=1", search, 7))
	now := morning.Add(90 * time.Minute)
	for _, x := range []struct {
		name   string
		q      Query
		layout string
		want   string
	}{
		{"total", Query{From: morning, To: now}, "15:04", "10:00 user=1 search 13/3/26, 10:00 user=2 login 3/1/6"},
		{"total of an hour", Query{From: morning.Add(time.Hour), To: now}, "15:04", "11:00 user=1 search 7/1/14"},
		{"by minute", Query{From: morning, To: now, Each: true}, "15:04", "10:00 user=1 search 6/2/12, 10:01 user=2 login 3/1/6, 11:01 user=1 search 7/1/14"},
		{"by hour", Query{From: morning, To: now, Each: true, Unit: Hour}, "15:04", "10:00 user=1 search 6/2/12, 10:00 user=2 login 3/1/6, 11:00 user=1 search 7/1/14"},
		{"by day", Query{From: morning, To: now, Each: true, Unit: Day}, "02", "01 user=1 search 13/3/26, 01 user=2 login 3/1/6"},
		{"by rule", Query{From: morning, To: now, ByRule: true}, "15:04", "10:00  login 3/1/6, 10:00  search 13/3/26"},
		{"one key", Query{From: morning, To: now, Key: "user=2"}, "15:04", "10:00 user=2 login 3/1/6"},
		{"one rule", Query{From: morning, To: now, Rule: "search", Each: true, Unit: Hour}, "15:04", "10:00 user=1 search 6/2/12, 11:00 user=1 search 7/1/14"},
		{"the busiest", Query{From: morning, To: now, Rows: 1}, "15:04", "10:00 user=1 search 13/3/26"},
	} {
		if got := rows(runQuery(t, now, x.q, a, b), x.layout); got != x.want {
			t.Errorf("%s: %s\nwant %s", x.name, got, x.want)
		}
	}
	r := runQuery(t, now, Query{From: morning, To: now, Rows: 1}, a, b)
	if p := r.Periods[0]; p.Unseen != 4 || p.UnseenHits != 6 {
		t.Errorf("Unseen = %d, UnseenHits = %d; want the omitted key's 4 and 6", p.Unseen, p.UnseenHits)
	}
	if r.Nodes != 2 || len(r.InMemory) != 2 || !r.Begins.Equal(morning) {
		t.Errorf("result = %+v; want two nodes, both in memory, beginning in the morning", r)
	}
}

// A request is refunded in the next minute, which has more keys than a block can keep.
func TestRefundAfterTheMinute(t *testing.T) {
	h := newHistory("", DayKeys)
	r := h.Recorder
	now := monday.Add(2 * time.Minute)
	decision := usage.Decision{Key: []byte("user=x"), Rule: search, Allowed: true, Hits: 5000}
	check := func(when string) {
		t.Helper()
		for _, p := range runQuery(t, now.Add(time.Hour), Query{From: monday, To: now, Key: "user=x"}, h).Periods {
			for _, e := range p.Entries {
				if e.Counts != (usage.Counts{}) {
					t.Errorf("%s: %+v; want zero counts", when, e)
				}
			}
		}
	}
	r.Add(&decision)
	h.Rotate(monday.Add(time.Minute))
	decision.Allowed, decision.Undone = false, true
	r.Add(&decision)
	check("in the present slice")
	for i := range 3000 {
		r.Add(&usage.Decision{Key: fmt.Append(nil, "user=", i), Rule: search, Allowed: true, Hits: 1})
	}
	h.Rotate(now)
	check("when the next minute has begun")
}

// A node that does not respond is named, and the others are counted.
func TestSilentNode(t *testing.T) {
	h := newHistory("", DayKeys)
	h.add(slice(monday, "user=1", search, 5))
	q := Query{From: monday, To: monday.Add(time.Hour)}
	r := q.Ask(t.Context(), q.To, map[string]Source{
		"here":   func(ctx context.Context, q Request) (Response, error) { return h.Handle(ctx, q, responseLimit) },
		"silent": func(context.Context, Request) (Response, error) { return Response{}, errors.New("no answer") },
	}, nil)
	if r.Nodes != 1 || fmt.Sprint(r.Absent) != "[silent (no response)]" || r.Complete || rows(r, "15") != "00 user=1 search 5/1/10" {
		t.Errorf("result = %+v; want it incomplete, with one node counted and the silent one absent", r)
	}
}

// A history in memory retains the hour in which the last 7 days begin.
func TestFirstHourInMemory(t *testing.T) {
	h := newHistory("", DayKeys)
	now := monday.AddDate(0, 0, 7).Add(11*time.Hour + 20*time.Minute + time.Second)
	h.add(slice(monday.Add(11*time.Hour+30*time.Minute), "user=1", search, 5))
	h.add(slice(now, "user=2", login, 1))
	r := runQuery(t, now.Add(time.Millisecond), Query{From: now.Add(-7 * day), To: now}, h)
	if got := rows(r, ""); !strings.Contains(got, "user=1 search 5") || r.From.Hour() != 11 {
		t.Errorf("since %v: %s; want 5 allowed since 11:00", r.From, got)
	}
}

// The history continues after a restart, and an interrupted day stays one day. Expired blocks are
// evicted.
func TestDisk(t *testing.T) {
	path := filepath.Join(t.TempDir(), "n0.usage")
	open := func() *History { return newHistory(path, DayKeys) }
	save := func(h *History, now time.Time) {
		t.Helper()
		if err := h.Save(now); err != nil {
			t.Fatal(err)
		}
	}
	h := open()
	at := monday.Add(10 * time.Hour)
	h.add(slice(at, "user=1", search, 5))
	save(h, at) // the blocks are still open
	h.add(slice(at.Add(10*time.Second), "user=1", search, 1))
	save(h, at)
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	h = open()
	h.add(slice(at.Add(20*time.Second), "user=1", search, 2))
	save(h, at)
	now := at.Add(time.Minute)
	const all = "user=1 search 8/3/16"
	for _, u := range []Unit{Minute, Hour, Day} {
		if got := rows(runQuery(t, now, Query{From: at, To: now, Each: true, Unit: u}, h), ""); got != all {
			t.Errorf("by %v: %s, want %s", u, got, all)
		}
	}
	for _, x := range []struct {
		after              time.Duration
		minute, hour, days bool // are they still there?
	}{{day, true, true, true}, {3 * day, false, true, true}, {65 * day, false, false, true}, {800 * day, false, false, false}} {
		later := at.Add(x.after)
		h.add(slice(later, "user=2", login, 1))
		save(h, later)
		for u, want := range map[Unit]bool{Minute: x.minute, Hour: x.hour, Day: x.days} {
			r := runQuery(t, later, Query{From: u.begin(at), To: u.begin(at).Add(u.Length()), Each: true, Unit: u}, h)
			if got := strings.Contains(rows(r, ""), all); got != want {
				t.Errorf("after %v, by %v: there: %v, want %v", x.after, u, got, want)
			}
		}
	}
	if r := runQuery(t, at.Add(800*day), Query{From: monday, To: at.Add(800 * day)}, h); r.Begins == nil || r.Begins.Before(at.Add(60*day)) || len(r.InMemory) > 0 {
		t.Errorf("result = %+v; want a history on disk without its expired days", r)
	}
	if err := h.Close(); err != nil {
		t.Error(err)
	}
}

// A corrupt file is set aside, and a new one is started. While the disk is full, memory keeps the
// blocks, and they are saved once it has space.
func TestBrokenDisk(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "n0.usage")
	now := monday.Add(time.Minute)
	q := Query{From: monday, To: now}
	fill := func(damage func(file []byte) []byte) *History {
		t.Helper()
		h := newHistory(path, DayKeys)
		h.add(slice(monday, "user=1", search, 5))
		if err := errors.Join(h.Save(now), h.Close()); err != nil {
			t.Fatal(err)
		}
		file, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, damage(file), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return newHistory(path, DayKeys)
	}
	for name, damage := range map[string]func([]byte) []byte{
		"another file": func([]byte) []byte { return []byte(strings.Repeat("counts", 10_000)) },
		"cut off":      func(f []byte) []byte { return f[:5000] },
		"overwritten": func(f []byte) []byte {
			for i := 8192; i < len(f); i++ {
				f[i] ^= 0x55
			}
			return f
		},
	} {
		h := fill(damage)
		for range 2 { // some damage shows while the file is written
			h.add(slice(monday, "user=2", search, 1))
			_ = h.Save(now)
		}
		if err := h.Save(now); err != nil {
			t.Errorf("%s: Save() = %v; want nil", name, err)
		}
		if got := rows(runQuery(t, now, q, h), ""); got != "user=2 search 2/2/4" {
			t.Errorf("%s: %s; want only the new usage", name, got)
		}
		aside, err := filepath.Glob(path + ".damaged-*")
		if err != nil || len(aside) != 1 {
			t.Errorf("%s: set aside: %v, %v; want one file", name, aside, err)
		}
		if err := h.Close(); err != nil {
			t.Error(err)
		}
		for _, f := range append(aside, path) {
			os.Remove(f)
		}
	}

	if err := os.Symlink("/dev/full", path); err != nil {
		t.Fatal(err)
	}
	h := newHistory(path, DayKeys)
	h.add(slice(monday, "user=1", search, 5))
	if err := h.Save(now); !errors.Is(err, syscall.ENOSPC) || h.Stats().Failures != 1 {
		t.Errorf("Save() on a full disk = %v; want ENOSPC and one failure", err)
	}
	r := runQuery(t, now, q, h)
	if got := rows(r, ""); got != "user=1 search 5/1/10" || !strings.Contains(r.Failed["n0"], "no space") {
		t.Errorf("without a disk: %s, %v; want the usage from memory and the disk's error", got, r.Failed)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("the full disk has %v, %v; want no file", files, err)
	}
	if err := errors.Join(h.Save(now), h.Close()); err != nil {
		t.Fatal(err)
	}
	h = newHistory(path, DayKeys)
	if err := h.Save(now); err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if got := rows(runQuery(t, now, q, h), ""); got != "user=1 search 5/1/10" {
		t.Errorf("from the disk: %s; want the usage from before the disk had space", got)
	}
}

// The file stays within its bound. Hours are evicted before the days, which are billed.
func TestFileIsBounded(t *testing.T) {
	c := newHistory(filepath.Join(t.TempDir(), "n0.usage"), DayKeys).Config
	c.MaxInMemory = 2 << 20 / min(shrink, 2)
	h := New(c, monday.Add(-2*time.Hour))
	defer h.Close()
	rng := rand.NewChaCha8([32]byte{})
	keys := make([]string, 60/min(shrink, 2))
	for i := range keys {
		key := make([]byte, 500) // random bytes do not compress
		_, _ = rng.Read(key)
		keys[i] = string(key)
	}
	const hours = 4 * 24
	for i := range hours {
		s := slice(monday.Add(time.Duration(i)*time.Hour), "user=1", search, 1)
		for _, key := range keys {
			s.Entries = append(s.Entries, usage.Entry{Key: key, Rule: search, Counts: usage.Counts{Denied: 1}})
		}
		h.add(s)
		_ = h.Save(s.Ends) // a file that is full of gaps refuses a block, until more were dropped
	}
	now := monday.Add(hours * time.Hour)
	h.Maintain(now)
	if err := h.Save(now); err != nil || h.disk.size() > c.MaxInMemory {
		t.Errorf("Save = %v with a file of %d bytes, want nil and at most %d", err, h.disk.size(), c.MaxInMemory)
	}
	q := Query{From: monday, To: now, Key: "user=1"}
	if r := runQuery(t, now, q, h); rows(r, "") != "user=1 search 96/96/192" || !r.Complete {
		t.Errorf("the days have %q and the gaps %v, want all 96 requests", rows(r, ""), r.Gaps)
	}
	q.Each, q.Unit = true, Hour
	if r := runQuery(t, now, q, h); r.Complete || !strings.Contains(r.Gaps[0].Reason, "no longer kept") {
		t.Errorf("the hours have the gaps %v, want one for those that were dropped", r.Gaps)
	}
}

// A response that is too large for one message is split without loss.
func TestLargeResponses(t *testing.T) {
	h := newHistory("", DayKeys)
	const hours, keys = 30, 300
	for i := range hours {
		s := &usage.Slice{Begins: monday.Add(time.Duration(i) * time.Hour), Ends: monday.Add(time.Duration(i)*time.Hour + usage.SliceTime)}
		for k := range keys {
			s.Entries = append(s.Entries, usage.Entry{Key: fmt.Sprintf("user=%x", k*7919*(i+1)), Rule: search, Counts: usage.Counts{Allowed: int64(i + k)}})
		}
		s.Rules = []usage.RuleTotal{{Rule: search}}
		h.add(s)
	}
	now := monday.Add(hours * time.Hour)
	q := Query{From: monday, To: now, Each: true, Unit: Hour}
	questions := 0
	r := q.Ask(t.Context(), now, map[string]Source{"n0": RemoteSource(func(ctx context.Context, question []byte) ([]byte, error) {
		questions++
		response, err := h.HandleEncoded(ctx, question, 10_000)
		if len(response) > 10_000 {
			t.Errorf("a response has %d bytes; want at most 10,000", len(response))
		}
		return response, err
	})}, nil)
	n := 0
	for _, p := range r.Periods {
		n += len(p.Entries)
	}
	if len(r.Periods) != hours || n != hours*keys || questions < 4 {
		t.Errorf("%d periods with %d entries after %d requests; want every hour and key, in at least 4 requests", len(r.Periods), n, questions)
	}
	// One hour alone is too long for 1,000 bytes: the heaviest keys are there, and the error says
	// what may be missing.
	a, err := h.Handle(t.Context(), Request{NodeQuery: NodeQuery{Unit: Hour, From: monday.Unix(), To: monday.Unix() + 1, Runs: ownRun(h)}}, 1000)
	if err != nil || len(a.Periods) != 1 {
		t.Fatalf("response = %+v, %v; want one period", a, err)
	}
	s, err := decode(a.Periods[0].Block, func(string, usage.Rule) bool { return true }, newDecodeLimits())
	if err != nil || len(s.Entries) == 0 || len(s.Entries) >= keys || s.Unseen != s.Entries[len(s.Entries)-1].Allowed-1 {
		t.Errorf("%d entries, %d unseen, %v; want some of the keys, and a bound just below the lightest", len(s.Entries), s.Unseen, err)
	}
}

// A block decodes to the sums that were encoded. Corrupt and truncated blocks are rejected.
func TestBlock(t *testing.T) {
	s := usage.Sums{Unseen: 3, UnseenHits: 9, Inexact: []usage.Rule{login}, Rules: []usage.RuleTotal{{Rule: login, Counts: usage.Counts{Allowed: 1}}, {Rule: search, Counts: usage.Counts{Allowed: 1 << 40, Denied: -1, Hits: 7, Estimated: 4}}},
		Entries: []usage.Entry{{Key: "k\x00\"é", Rule: search, Counts: usage.Counts{Allowed: 5, Denied: 6, Hits: 7, Estimated: -2}, Error: 8, HitsError: 9}}}
	block := encode(&s)
	everything := func(string, usage.Rule) bool { return true }
	if got, err := decode(block, everything, newDecodeLimits()); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("%+v, %v\nwant %+v", got, err, s)
	}
	plain := s.Clone()
	plain.Inexact, plain.Rules, plain.Entries[0].Estimated = nil, []usage.RuleTotal{s.Rules[0], {Rule: search, Counts: usage.Counts{Allowed: 1 << 40, Denied: -1, Hits: 7}}}, 0
	ofEarlierRelease := encode(&plain)
	if !bytes.HasPrefix(block, ofEarlierRelease) {
		t.Error("the block does not begin with what an earlier release reads")
	}
	for i := range block {
		bad := append([]byte(nil), block...)
		bad[i] ^= 0x10
		if got, err := decode(bad, everything, newDecodeLimits()); err == nil && !reflect.DeepEqual(got, s) {
			t.Errorf("with byte %d changed it is read as %+v; want an error", i, got)
		}
		if _, err := decode(block[:i], everything, newDecodeLimits()); err == nil && i != len(ofEarlierRelease) {
			t.Errorf("decode() accepted %d of %d bytes; want an error", i, len(block))
		}
	}
}
