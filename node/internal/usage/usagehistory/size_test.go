package usagehistory

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// customerSums returns the usage of customers with random IDs under some rules. Each has up to a
// thousand requests under a rule, and one rule has costs of its own.
func customerSums(customers, rules int, seed uint64) *usage.Sums {
	ids, counts := rand.New(rand.NewPCG(1, 1)), rand.New(rand.NewPCG(2, seed))
	s := &usage.Sums{Rules: make([]usage.RuleTotal, rules)}
	for i := range s.Rules {
		s.Rules[i].Rule = usage.Rule{Policy: "shop", Rule: fmt.Sprint("rule", i)}
	}
	for range customers {
		key := fmt.Sprintf("customer=%016x", ids.Uint64())
		for i := range s.Rules {
			c := usage.Counts{Allowed: 1 + counts.Int64N(1000)}
			c.Hits = c.Allowed
			if i == 0 {
				c.Hits *= 1 + counts.Int64N(1000)
			}
			s.Entries = append(s.Entries, usage.Entry{Key: key, Rule: s.Rules[i].Rule, Counts: c})
			s.Rules[i].Add(&c)
		}
	}
	return s
}

// addBlock gives the run a block that stands for one slice, and saves it.
func (h *History) addBlock(t testing.TB, u Unit, start time.Time, data []byte) {
	h.mu.Lock()
	h.put(blockID{Run: h.Self, Unit: u, Start: start.Unix()}, data)
	self := h.runs[h.Self]
	self.addSlices(Day.startOf(start.Unix()), 1)
	self.Through = max(self.Through, start.Add(u.Length()).Unix())
	h.mu.Unlock()
	if h.UnsavedBytes() > h.memory/2 {
		if err := h.Save(start); err != nil {
			t.Fatal(err)
		}
	}
}

// The file holds the stated days of the node and of its replica, if every customer is counted under
// all rules on every node and day. Space and blocks both grow in proportion to the customers.
func TestTheStatedDaysFit(t *testing.T) {
	h := New(Config{Path: "unused", Keys: DayKeys, Replicas: 1}, monday)
	days := int64(units[Day].onDisk / day)
	size := int64(len(pack(customerSums(DayKeys, usage.RulesPerCustomer, 1), 1)))
	if need, have := 2*days*size, h.disk.max/4*3; need > have {
		t.Errorf("two copies of %d days of %d bytes need %d bytes, and the file has %d", days, size, need, have)
	}
	t.Logf("a day has %d bytes", size)
}

func TestTheFileLeavesRoomOnASmallVolume(t *testing.T) {
	for volume, want := range map[int64]int64{100 << 30: 2 * MaxFile, 1 << 30: 768 << 20, 256 << 20: MaxFile} {
		if got := fitVolume(2*MaxFile, volume); got != want {
			t.Errorf("fitVolume(%d, %d) = %d, want %d", 2*MaxFile, volume, got, want)
		}
	}
}

// A countingSink keeps no rows.
type countingSink struct{ rows, largest, hits int64 }

func (s *countingSink) Progress() error               { return nil }
func (s *countingSink) EndPeriod(*ResultPeriod) error { return nil }
func (s *countingSink) Rows(_, _ time.Time, rows []ExportedRow) error {
	s.rows, s.largest = s.rows+int64(len(rows)), max(s.largest, int64(len(rows)))
	for i := range rows {
		s.hits += rows[i].Hits
	}
	return nil
}

// exportAll reports some days of three nodes, and checks that all rows come in small parts.
func exportAll(t testing.TB, customers, rules, days int, q Query) func() {
	sums := customerSums(customers, rules, 1)
	data, nodes := pack(sums, 1), map[string]Source{}
	for _, name := range []string{"a", "b", "c"} {
		h := newRun(name, filepath.Join(t.TempDir(), name), customers)
		t.Cleanup(func() { _ = h.Close() })
		for i := range days {
			h.addBlock(t, Day, monday.AddDate(0, 0, i), data)
		}
		if err := h.Save(monday); err != nil {
			t.Fatal(err)
		}
		nodes[name] = sourceOf(h)
	}
	q.From, q.To = monday, monday.AddDate(0, 0, days)
	want := countingSink{rows: int64(len(q.intervals(q.From, q.To, q.To)) * len(sums.Entries))}
	if q.Each && q.Unit == Day {
		want.rows = int64(days * len(sums.Entries))
	}
	for _, r := range sums.Rules {
		want.hits += 3 * int64(days) * r.Hits
	}
	return func() {
		var got countingSink
		r, err := Cluster{Nodes: nodes}.Report(t.Context(), &Export{Query: q, Sink: &got}, q.To.Add(time.Hour))
		if err != nil || !r.Complete || got.rows != want.rows || got.hits != want.hits || got.largest > maxKeysPerPeriod {
			t.Errorf("Report() = gaps %v, %v with %+v; want %d rows and %d hits, in parts of at most %d", r.Gaps, err, got, want.rows, want.hits, maxKeysPerPeriod)
		}
	}
}

func TestReportsStream(t *testing.T) {
	exportAll(t, 21_000, 1, max(3/shrink, 1), Query{Each: true, Unit: Day})()
}

// BenchmarkExport reports the largest histories that the manual promises. Use -benchtime 1x.
func BenchmarkExport(b *testing.B) {
	for _, x := range []struct {
		name                   string
		customers, rules, days int
		query                  Query
	}{
		{"a month of 100000", MaxDayKeys, 5, 30, Query{}},
		{"a year of 30000", 30_000, 1, 365, Query{Each: true, Unit: Month}},
	} {
		b.Run(x.name, func(b *testing.B) {
			export := exportAll(b, x.customers, x.rules, x.days, x.query)
			for b.Loop() {
				export()
			}
		})
	}
}

const bulkKeys = 4000

// bulk returns a block with one hit for each key. bulkKeys take about a megabyte.
func bulk(keys int64) (data []byte, hits int64) {
	rng, s := rand.NewChaCha8([32]byte{}), usage.Sums{Rules: []usage.RuleTotal{{Rule: search, Counts: usage.Counts{Allowed: keys, Hits: keys}}}}
	for range keys {
		key := make([]byte, 250)
		_, _ = rng.Read(key)
		s.Entries = append(s.Entries, usage.Entry{Key: string(key), Rule: search, Counts: usage.Counts{Allowed: 1, Hits: 1}})
	}
	return pack(&s, 1), keys
}

func totalHits(t *testing.T, h *History, days int) (int64, Result) {
	r := runQuery(t, monday.AddDate(0, 0, days+1), Query{From: monday, To: monday.AddDate(0, 0, days), ByRule: true}, h)
	if len(r.Periods) == 0 {
		return 0, r
	}
	listed, _ := hits(&r.Periods[0])
	return listed, r
}

func TestABacklogIsRolledUpWithoutLoss(t *testing.T) {
	const days = 60 // more than fits in memory
	h := shrunk(newHistory(filepath.Join(t.TempDir(), "n0.usage"), DayKeys))
	defer h.Close()
	data, each := bulk(bulkKeys / shrink)
	for i := range days {
		h.addBlock(t, Hour, monday.AddDate(0, 0, i), data)
	}
	now := monday.AddDate(0, 0, days)
	h.Rotate(now)
	for isDone := false; !isDone; isDone = h.Maintain(now) {
		if err := h.Save(now); err != nil {
			t.Fatal(err)
		}
	}
	rolledUp := 0
	for id := range h.blocks {
		if id.Unit == Day {
			rolledUp++
		}
	}
	if got, r := totalHits(t, h, days); got != days*each || rolledUp != days || !r.Complete {
		t.Errorf("%d days have %d hits and the gaps %v, want %d, %d and none", rolledUp, got, r.Gaps, days, days*each)
	}
}

// leaver returns a stopped history with some days, and a finer block of each.
func leaver(t *testing.T, days int, keys int64) (h *History, hitsPerDay int64) {
	h = newRun("old", "", MaxDayKeys)
	data, hitsPerDay := bulk(keys)
	for i := range days {
		h.addBlock(t, Day, monday.AddDate(0, 0, i), data)
		h.put(blockID{Run: h.Self, Unit: Hour, Start: monday.AddDate(0, 0, i).Unix()}, data)
	}
	h.End(monday.AddDate(0, 0, days))
	return h, hitsPerDay
}

func TestAHandoverOutlastsItsTimeout(t *testing.T) {
	const days = 20 // the receiver must save in between
	old, each := leaver(t, days, bulkKeys/shrink)
	next := shrunk(newRun("next", filepath.Join(t.TempDir(), "next.usage"), DayKeys))
	defer next.Close()
	if err := next.Save(monday); err != nil {
		t.Fatal(err)
	}
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	source := func(ctx context.Context, q Request) (Response, error) {
		a, err := sourceOf(next)(ctx, q)
		if string(a.Sync) == `{"busy":true}` {
			err = next.Save(monday)
		}
		return a, errors.Join(err, ctx.Err())
	}
	err := NewReplicator(old, 1).HandOver(expired, []Member{{RunID: next.Self, IsLive: true, Source: source}}, monday.AddDate(0, 0, days))
	if got, r := totalHits(t, next, days); err != nil || got != days*each || !r.Complete || old.backlog() != 0 {
		t.Errorf("HandOver() = %v; the receiver has %d hits and the gaps %v, want %d and none", err, got, r.Gaps, days*each)
	}
}

// The clock is virtual, because a round that takes long is paused, and the next one costs more messages.
func TestAnInterruptedHandoverSendsDaysFirstAndFails(t *testing.T) {
	synctest.Test(t, interruptHandover)
}

func interruptHandover(t *testing.T) {
	const days = 4
	for messages, wantDays := range map[int]int64{13: days, 7: 2} { // a day takes two or three messages
		old, each := leaver(t, days, bulkKeys)
		next := newRun("next", "", DayKeys)
		source := func(ctx context.Context, q Request) (Response, error) {
			if messages--; messages < 0 {
				return Response{}, errors.New("no route")
			}
			return sourceOf(next)(ctx, q)
		}
		err := NewReplicator(old, 1).HandOver(t.Context(), []Member{{RunID: next.Self, IsLive: true, Source: source}}, monday.AddDate(0, 0, days))
		got, r := totalHits(t, next, days)
		if !errors.Is(err, ErrBacklog) || got != wantDays*each || r.Complete != (wantDays == days) {
			t.Errorf("HandOver() = %v; the receiver has %d hits and the gaps %v, want an error, %d hits, and a gap for the rest", err, got, r.Gaps, wantDays*each)
		}
	}
}

func TestANewNameImportsTheOldFile(t *testing.T) {
	dir := t.TempDir()
	c := newCluster(t)
	for _, name := range []string{"old", "new", "new", "old"} {
		c.start(name, Path(dir, name))
		c.serve(14)
		c.expect(0)
		c.stop(name)
	}
}

func TestALargerFileInMemoryOpensWhole(t *testing.T) {
	const bound = 32 << 20
	for stored, want := range map[int64]int64{0: bound, bound: bound, bound + 1: 2 * bound} {
		if got := fitMemory(bound, stored); got != want {
			t.Errorf("fitMemory(%d, %d) = %d, want %d", bound, stored, got, want)
		}
	}
}
