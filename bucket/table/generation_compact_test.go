package table

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// compactedAndNot returns a partition with random generations, and a copy of it in which the two oldest
// are compacted.
func compactedAndNot(t testing.TB, seed uint64, others int) (apart, together *Partition, now bucket.Instant) {
	apart, now = openPartition(1000), noon+110*second
	for n := range uint64(others) {
		s := newSource(seed, GenerationName{Epoch: n + 1})
		s.now = now - 40*second - bucket.Instant(s.r.Int64N(int64(40*second)))
		for range 40 {
			s.spend(1)
			if s.now > now-2*second {
				break
			}
		}
		allowed(t, s.p, s.now, 1, request(sliding(1, time.Hour), "x")) // one hit that still counts
		at := s.now + bucket.Instant(s.r.Int64N(int64(now-s.now)))
		merge(t, apart, at, s.export(t, at))
	}
	r := rand.New(rand.NewPCG(seed, 8))
	apart.SetGeneration(GenerationName{Epoch: 9})
	for range r.IntN(8) {
		w := lawRequests[r.IntN(len(lawRequests))]
		take(t, apart, now, 1+r.Uint32N(w.Limit.Count/5), w)
	}
	together = clone(apart)
	together.compactOldest()
	return apart, together, now
}

// A compacted generation never counts less than the two did, and no hit for longer than one slot more.
func TestCompactedGenerationsCountTheSame(t *testing.T) {
	for seed := range uint64(randomRuns(120)) {
		apart, together, now := compactedAndNot(t, seed, 2+int(seed%2))
		if a, b := len(apart.others)-1, len(together.others); a != b {
			t.Fatalf("%d other generations, want %d", b, a)
		}
		if n := together.table.Stats().Entries; n != int64(together.Len()) {
			t.Fatalf("%d entries are counted, %d exist", n, together.Len())
		}
		for _, w := range lawRequests {
			span := w.ID.Window().Micros()
			late := coarsest(together, w) + 1
			// Hits in slots leave at the end of a slot, and 39 slots are a few microseconds longer
			// than the window.
			const round = 40
			for at := now; at < now+2*span; at += span / 97 {
				got, later := take(t, together, at, 0, w).Current, take(t, apart, at+round, 0, w).Current
				before := take(t, apart, at-late, 0, w).Current
				switch w.Limit.Algorithm {
				case bucket.TokenBucket:
					later = take(t, apart, at, 0, w).Current
					before = later + 1 // each entry rounds a part of a token up
				case bucket.FixedWindow:
					before = take(t, apart, at, 0, w).Current
				}
				if got < later || got > before {
					t.Fatalf("seed %d: %v: Current after %v = %d, want %d to %d", seed, w.Limit, at-now, got, later, before)
				}
			}
		}
	}
}

// coarsest returns the length of the widest slot or unit that the limit request's entries have.
func coarsest(p *Partition, w LimitRequest) bucket.Instant {
	wide := bucket.Instant(1)
	for _, l := range p.entriesOf(w.ID, counter.FamilyOf(w.Limit.Algorithm), nil) {
		if l.HasSlots() {
			wide = max(wide, l.Resolution())
		}
	}
	return wide
}

// Compared with a model that knows the time of every hit, compaction never lets too many pass,
// whatever the kinds, layouts and clocks of the entries.
func TestCompactionNeverOverAdmits(t *testing.T) {
	for seed := range uint64(randomRuns(1000)) {
		r := rand.New(rand.NewPCG(seed, 6))
		counts := []uint32{8, 200, 5000, 1e6}
		limit := func() bucket.Limit { return sliding(counts[r.IntN(len(counts))], time.Minute) }
		truth := modelSliding{span: minute}
		end := noon + 50*second
		p := openPartition(100)
		for n := range uint64(2) {
			s := newSource(seed, GenerationName{Epoch: n + 1})
			for at := noon; at <= end; at += bucket.Instant(r.Int64N(int64(20 * second))) {
				w := request(limit(), "k")
				n := 1 + r.Uint32N(w.Limit.Count/2)
				if take(t, s.p, at, n, w).Allowed {
					truth.truth = append(truth.truth, modelHit{at, at, uint64(n)})
				}
			}
			merge(t, p, end, s.export(t, end))
		}
		p.compactOldest()
		for at := end; at < end+2*minute; at += minute / 61 {
			// Not the model's own `used`: that would take later hits for a clock that jumped back.
			if used, minUsed := take(t, p, at, 0, request(limit(), "k")).Current, truth.truth.after(at-minute); used < minUsed {
				t.Fatalf("seed %d: Current %v after the last hit = %d, want at least %d", seed, at-end, used, minUsed)
			}
		}
	}
}

// A fifth claim is never refused. It compacts two generations, and everything still counts.
func TestFifthGenerationCompactsTheOldest(t *testing.T) {
	p := openPartition(10)
	w := request(sliding(100, time.Minute), "k")
	var exports []*Export
	for i := range uint64(12) {
		p.SetGeneration(GenerationName{Epoch: i + 1, StartID: i})
		if out := allowed(t, p, noon+bucket.Instant(i), 1, w); out.Current != i+1 {
			t.Fatalf("Current = %d after %d claims, want one hit per claim", out.Current, i+1)
		}
		if hs := p.Generations(); len(hs) > maxGenerations || hs[0].Name.Epoch != i+1 {
			t.Fatalf("Generations() = %v, want at most four, the latest first", hs)
		}
		exports = append(exports, p.Snapshot(noon+bucket.Instant(i), true))
	}
	if n := p.table.Stats().Compacted; n != 8 {
		t.Errorf("Stats().Compacted = %d, want 8", n)
	}
	if n := len(p.Snapshot(noon, true).Retired); n != maxRetired {
		t.Errorf("%d retired generations, want the last %d", n, maxRetired)
	}
	// Exports of compacted generations are ignored, even with a higher Seq.
	for _, ls := range exports[8:] {
		for i := range ls.Generations {
			ls.Generations[i].Seq += 100
		}
		ls.Generations = slices.DeleteFunc(ls.Generations, func(c GenerationExport) bool { return p.generationNamed(c.Name) != nil })
		before := p.Seq()
		p.Merge(prepare(t, p, noon+second, ls))
		if out := take(t, p, noon+second, 0, w); out.Current != 12 || p.Seq() != before {
			t.Fatalf("Current = %d after a late export, want 12 and an unchanged Seq", out.Current)
		}
	}
	// A handoff transfers the compacted generation and the retired names.
	q := openPartition(10)
	q.Replace(prepare(t, q, noon, p.ExportAll(noon, true)))
	if a, b := take(t, q, noon, 0, w).Current, len(q.retired); a != 12 || b != maxRetired {
		t.Errorf("after a handoff: Current = %d with %d retired generations, want 12 and maxRetired", a, b)
	}
}

// If two members compact the same generations, the results have the same name, and the one with
// more hits is newer.
func TestEqualCompactionsAreOneGeneration(t *testing.T) {
	w := request(sliding(100, time.Minute), "k")
	member := func(hits ...uint32) *Partition {
		p := openPartition(10)
		for i, n := range hits {
			s := openPartition(10)
			s.SetGeneration(GenerationName{Epoch: uint64(i) + 1, StartID: 7})
			for range n {
				allowed(t, s, noon, 1, w)
			}
			p.Merge(prepare(t, p, noon, s.Snapshot(noon, true)))
		}
		p.compactOldest()
		p.SetGeneration(GenerationName{Epoch: 9, StartID: uint64(hits[0])})
		return p
	}
	for _, more := range [][]uint32{{5, 1, 1}, {1, 5, 1}} {
		p, q := member(1, 1, 1), member(more...)
		for range 2 {
			p.Merge(prepare(t, p, noon, q.Snapshot(noon, true)))
			q.Merge(prepare(t, q, noon, p.Snapshot(noon, true)))
		}
		a, b := take(t, p, noon, 0, w).Current, take(t, q, noon, 0, w).Current
		if a != 7 || b != 7 {
			t.Errorf("%v: Current = %d and %d, want 7; generations %v and %v", more, a, b, p.Generations(), q.Generations())
		}
	}
}

// A member has two generations, and merges a replica in which another member has compacted them.
// When it compacts them itself, it has one generation of that name, and others can read what it
// exports.
func TestCompactionOfWhatIsCompactedElsewhere(t *testing.T) {
	w := request(sliding(100, time.Minute), "k")
	p := openPartition(100)
	for i := range uint64(3) {
		p.SetGeneration(GenerationName{Epoch: i + 1, StartID: 7})
		allowed(t, p, noon, 1, w)
	}
	q := openPartition(100)
	q.Replace(prepare(t, q, noon, p.ExportAll(noon, true)))
	q.SetGeneration(GenerationName{Epoch: 4, StartID: 8})
	allowed(t, q, noon, 1, w)
	q.compactOldest()
	p.Merge(prepare(t, p, noon, q.ExportAll(noon, true)))
	copied := openPartition(100)
	copied.Replace(prepare(t, copied, noon, p.ExportAll(noon, true)))
	if out := take(t, copied, noon, 0, w); out.Current != 4 || p.table.Stats().Entries != int64(p.Len()) {
		t.Errorf("Current = %d in %v, Stats().Entries = %d; want 4, and Len() entries", out.Current, p.Generations(), p.table.Stats().Entries)
	}
}

// Merging eight generations at once leaves four, with the same sum.
func TestMergingManyGenerationsCompacts(t *testing.T) {
	w := request(sliding(1000, time.Minute), "k")
	side := func(first uint64) *Partition {
		p := openPartition(10)
		for i := range uint64(4) {
			p.SetGeneration(GenerationName{Epoch: first + i})
			allowed(t, p, noon, 10, w)
		}
		return p
	}
	p, q := side(1), side(11)
	q.Merge(prepare(t, q, noon, p.Snapshot(noon, true)))
	if out := take(t, q, noon, 0, w); out.Current != 80 || len(q.Generations()) != maxGenerations || q.table.Stats().Entries != int64(q.Len()) {
		t.Fatalf("Current = %d in %v, want 80 in four generations", out.Current, q.Generations())
	}
	if ls := q.ExportChanges(noon, false); !ls.Full || ls.Len() != q.Len() {
		t.Errorf("ExportChanges() has %d entries, want a full export of %d", ls.Len(), q.Len())
	}
	if ls := q.ExportChanges(noon, false); ls.Full || ls.Len() != 0 {
		t.Errorf("second ExportChanges() has %d entries, want an empty partial export", ls.Len())
	}
}

// If one of the two entries denies, the compacted one does.
func TestCompactedEntriesDeny(t *testing.T) {
	for _, count := range []uint32{5, 20} {
		for denying := range 2 {
			q := openPartition(3)
			for n := range 2 {
				p := openPartition(2)
				p.SetGeneration(GenerationName{Epoch: uint64(n) + 1})
				hits := uint32(1)
				if n == denying {
					hits = count
				}
				allowed(t, p, noon, hits, request(sliding(count, time.Minute), "k"))
				merge(t, q, noon, exportGeneration(t, p, noon, GenerationName{Epoch: uint64(n) + 1}))
			}
			q.compactOldest()
			for i := range 5 {
				// expires later than the denying one
				take(t, q, noon+second, 1, request(sliding(5, time.Minute), string(rune('a'+i))))
			}
			denied(t, q, noon+second, 1, request(sliding(count, time.Minute), "k"))
		}
	}
}

// When all entries of another generation have expired, Expire retires it. Only a newer export
// restores it.
func TestEmptyGenerationIsRetired(t *testing.T) {
	p := openPartition(10)
	w := request(sliding(10, time.Minute), "k")
	p.SetGeneration(GenerationName{Epoch: 1})
	allowed(t, p, noon, 1, w)
	old := p.Snapshot(noon, true)
	allowed(t, p, noon, 1, w)
	p.SetGeneration(GenerationName{Epoch: 2})
	p.table.Expire(noon+minute, 1)
	if hs := p.Generations(); len(hs) != 1 {
		t.Fatalf("Generations() = %v, want one", hs)
	}
	p.Merge(prepare(t, p, noon+minute, old))
	if hs := p.Generations(); len(hs) != 1 {
		t.Fatalf("Generations() after a late export = %v, want one", hs)
	}
	old.Generations[0].Seq = 100
	p.Merge(prepare(t, p, noon+minute, old))
	if out := take(t, p, noon+minute, 0, w); out.Current != 1 {
		t.Fatalf("peek = %+v, want Current 1", out)
	}
}

// Without a receipt, or with one from before a claim, a refund takes the oldest hits, whichever
// generation they are in.
func TestRefundAfterAClaim(t *testing.T) {
	for _, l := range []bucket.Limit{sliding(10, time.Minute), sliding(100, time.Minute), withAlgorithm(sliding(100, time.Minute), bucket.FixedWindow, 0)} {
		p := openPartition(10)
		w := request(l, "k")
		p.SetGeneration(GenerationName{Epoch: 1})
		out := allowed(t, p, noon, 4, w)
		p.SetState(Open, 2)
		p.SetGeneration(GenerationName{Epoch: 2})
		if o := refund(t, p, noon+second, 1, out.Receipt, w); o.Current != 3 {
			t.Fatalf("%v: Current = %d before the own generation has spent, want 3", l, o.Current)
		}
		mine := allowed(t, p, noon+second, 5, w)
		if o := refund(t, p, noon+second, 1, mine.Receipt, w); o.Current != 7 {
			t.Fatalf("%v: Current = %d, want 7", l, o.Current)
		}
		if hs := p.Generations(); hs[1].Entries != 2 {
			t.Fatalf("%v: Generations() = %v, want the older one to keep its entry, and a note of the first refund", l, hs)
		}
		if o := refund(t, p, noon+second, 5, 0, w); o.Current != 2 {
			t.Fatalf("%v: Current = %d, want 2", l, o.Current)
		}
		if o := refund(t, p, noon+second, 5, 0, w); o.Current != 0 {
			t.Fatalf("%v: Current = %d, want 0", l, o.Current)
		}
		allowed(t, p, noon+second, l.Count, w)
	}
}
