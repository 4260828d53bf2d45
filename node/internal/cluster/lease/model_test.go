package lease

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// A modelLease is what the model knows of a lease. Each lease has its own receipt.
type modelLease struct {
	shape              int
	granted, spent     uint32
	ends               bucket.Instant
	returned, finished bool
}

// A modelDenial is what the model knows of a denial.
type modelDenial struct {
	hits        uint32
	sent, heard bucket.Instant
	retry       time.Duration
	until       bucket.Instant
	doubted     bool // allowed or refunded since
}

// Random events are compared with a simple model that remembers everything. Each lease is only
// handed out to checks of its shape, before it ends, and never more than it has. What is left is
// returned exactly once, and not handed out afterwards. Each denial was heard, is still good, and
// tells no wait that is too short.
func TestCacheAgainstModel(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runModel(t, seed) })
	}
}

func runModel(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	p := New([]int{1, 64}[seed%2])
	var shapes [][]table.LimitRequest
	for i := range 24 {
		limits := [][]string{{"10000/1h"}, {"10000/1h", "50000/1d fixed_window"}, {"3000/1m token_bucket burst=9000"}, {"20/1h"}}[i%4]
		shapes = append(shapes, limitsOf(t, fmt.Sprint("key", i/6), limits...)) // several shapes of one key
		if i%6 > 3 {
			for k := range shapes[i] {
				shapes[i][k].Limit.Count += uint32(i)
				if shapes[i][k].Limit.Burst > 0 {
					shapes[i][k].Limit.Burst += uint32(i)
				}
			}
		}
	}
	leases := map[bucket.Receipt]*modelLease{}
	denials := map[int][]*modelDenial{}
	now := 1000 * sec
	var spent, leased, lost uint64
	takeUnused := func() {
		for _, u := range p.TakeUnused(nil) {
			l := leases[u.Receipt]
			switch {
			case l.returned:
				t.Fatalf("what is left of lease %d is returned twice", u.Receipt)
			case l.finished:
				t.Fatalf("lease %d was dropped, and is returned", u.Receipt)
			case u.Hits != l.granted-l.spent || !slices.Equal(u.Limits(), shapes[l.shape]) || u.From.Epoch != uint64(u.Receipt):
				t.Fatalf("unused %+v of %+v; want the lease's remainder, limits and hold", u, l)
			}
			l.returned = true
			p.CountReturned(u.Hits)
		}
	}
	for step := range 4000 {
		now += bucket.Instant(r.Int64N(int64(10 * ms)))
		i := r.IntN(len(shapes))
		limits := shapes[i]
		hits := uint32(1 + r.IntN(4)*r.IntN(4))
		switch op := r.IntN(20); {
		case op < 10:
			o := bucket.Outcome{}
			if r.IntN(5) == 0 {
				o.Each = make([]bucket.State, len(limits))
			}
			var f HoldID
			switch a, _ := p.Decide(now, limits, hits, &o, &f); a {
			case FromLease:
				l := leases[o.Receipt]
				if l == nil || l.shape != i || now >= l.ends || l.returned || l.finished || l.spent+hits > l.granted || f.Epoch != uint64(o.Receipt) {
					t.Fatalf("step %d: %d hits of shape %d at %d answered from %+v", step, hits, i, now, l)
				}
				l.spent += hits
				spent += uint64(hits)
				if want := uint32(1_000_000) - l.spent; o.Remaining != want {
					t.Fatalf("step %d: remaining %d, want %d", step, o.Remaining, want)
				}
			case FromDenial:
				ok := false
				for _, d := range denials[i] {
					// The holder decided between sent and heard.
					ok = ok || (d.hits == hits && now < d.until && !d.doubted && now.Add(o.Retry) >= d.heard.Add(d.retry))
				}
				if !ok {
					t.Fatalf("step %d: %d hits of shape %d at %d denied, by %+v", step, hits, i, now, denials[i])
				}
			}
		case op < 13:
			receipt := bucket.Receipt(step + 1)
			sent := now - bucket.Instant(r.Int64N(int64(30*ms)))
			g := Grant{uint32(1 + r.IntN(60)), time.Duration(5+r.IntN(300)) * time.Millisecond, receipt, HoldID{"h", uint64(receipt)}}
			leases[receipt] = &modelLease{shape: i, granted: g.Hits, ends: sent.Add(min(g.Term, Term))}
			leased += uint64(g.Hits)
			o := &bucket.Outcome{Allowed: true, State: bucket.State{Remaining: 1_000_000}}
			if r.IntN(3) == 0 {
				o.Each = make([]bucket.State, len(limits))
			}
			p.AddLease(p.StartRequest(sent), now, limits, g, o)
			for _, d := range denials[i] {
				d.doubted = d.doubted || (d.hits <= g.Hits && now < leases[receipt].ends && canBorrow(limits))
			}
		case op < 16:
			sent := now - bucket.Instant(r.Int64N(int64(30*ms)))
			retry := time.Duration(1+r.Int64N(2000)) * time.Millisecond
			o := denied(retry)
			o.Reset = min(retry, time.Duration(1+r.Int64N(2000))*time.Millisecond)
			p.AddDenial(p.StartRequest(sent), now, limits, hits, o, HoldID{"h", 1})
			denials[i] = append(denials[i], &modelDenial{hits, sent, now, retry, sent.Add(min(retry, o.Reset, time.Second)), false})
		case op == 16:
			p.ClearDenial(limits, hits)
			for _, d := range denials[i] {
				d.doubted = d.doubted || d.hits <= hits
			}
		case op == 17:
			p.ClearDenials(limits[0].ID.Key)
			for k := range shapes {
				for _, d := range denials[k] {
					d.doubted = d.doubted || shapes[k][0].ID.Key == limits[0].ID.Key
				}
			}
		case op == 18:
			p.Sweep(now)
			takeUnused()
		default:
			switch {
			case r.IntN(20) == 0:
				takeUnused()
				p.Drop()
				for _, l := range leases {
					if !l.returned && !l.finished && l.spent < l.granted {
						lost += uint64(l.granted - l.spent)
					}
					l.finished = l.finished || !l.returned
				}
				for _, list := range denials {
					for _, d := range list {
						d.doubted = true
					}
				}
			default:
				p.HitsToBorrow(now, limits, hits)
			}
		}
	}
	p.Close()
	takeUnused()
	s := p.Stats()
	if s.Spent != spent || s.Granted != leased || s.Lost != lost || s.Granted != s.Spent+s.Returned+s.Lost || s.Live != 0 {
		t.Errorf("Stats() = %+v, want %d granted, %d spent, %d lost", s, leased, spent, lost)
	}
	if spent == 0 || s.Denied == 0 || s.Returned == 0 {
		t.Errorf("nothing happened: %+v; want hits spent, denied and returned", s)
	}
}

// If many goroutines use one cache, no hit is handed out twice: all that was granted is spent,
// returned or lost.
func TestConcurrentUse(t *testing.T) {
	p := New(64)
	const leases, hits, attempts = 300, 50, 20_000
	limits := [][]table.LimitRequest{limitsOf(t, "a", "10000/1h"), limitsOf(t, "b", "10000/1h"), limitsOf(t, "c", "10000/1h")}
	start := time.Now()
	clock := func() bucket.Instant { return 1000*sec + bucket.Instant(time.Since(start)/time.Microsecond) }
	var mu sync.Mutex
	given := map[bucket.Receipt]uint32{}
	var wg sync.WaitGroup
	for id := range 4 {
		wg.Go(func() {
			mine := map[bucket.Receipt]uint32{}
			for i := range attempts {
				var o bucket.Outcome
				var f HoldID
				if a, _ := p.Decide(clock(), limits[i%3], 1, &o, &f); a == FromLease {
					mine[o.Receipt]++
				}
				if i%100 == 0 && id == 0 {
					p.Sweep(clock())
				}
			}
			mu.Lock()
			defer mu.Unlock()
			for r, n := range mine {
				given[r] += n
			}
		})
	}
	for id := range 2 {
		wg.Go(func() {
			for i := range leases {
				p.AddLease(p.StartRequest(clock()), clock(), limits[i%3], Grant{hits, time.Millisecond, bucket.Receipt(2*i + id + 1), holder}, allowed(5000))
			}
		})
	}
	wg.Wait()
	p.Close()
	for _, r := range p.TakeUnused(nil) {
		given[r.Receipt] += r.Hits
	}
	total := uint32(0)
	for r, n := range given {
		if n != hits {
			t.Errorf("lease %d: %d handed out and returned, of %d", r, n, hits)
		}
		total += n
	}
	if total != 2*leases*hits {
		t.Errorf("%d handed out and returned, of %d", total, 2*leases*hits)
	}
}

func TestDecisionsAllocateNothing(t *testing.T) {
	b := newFixture(t)
	b.grant(1_000_000, Term)
	var o bucket.Outcome
	var f HoldID
	limits := b.limits
	if n := testing.AllocsPerRun(1000, func() {
		if a, _ := b.Decide(b.now, limits, 1, &o, &f); a != FromLease {
			t.Fatal(a)
		}
	}); n != 0 {
		t.Errorf("from a lease: %v allocations; want 0", n)
	}
	b.AddDenial(b.StartRequest(b.now), b.now, b.limits, 2_000_000, denied(time.Hour), holder)
	if n := testing.AllocsPerRun(1000, func() {
		if a, _ := b.Decide(b.now, limits, 2_000_000, &o, &f); a != FromDenial {
			t.Fatal(a)
		}
	}); n != 0 {
		t.Errorf("from a denial: %v allocations; want 0", n)
	}
	if n := testing.AllocsPerRun(1000, func() { b.HitsToBorrow(b.now, limits, 1) }); n != 0 {
		t.Errorf("HitsToBorrow: %v allocations; want 0", n)
	}
}

func BenchmarkDecide(b *testing.B) {
	k := newFixture(b)
	var o bucket.Outcome
	var f HoldID
	b.Run("lease", func(b *testing.B) {
		k.AddLease(k.StartRequest(k.now), k.now, k.limits, Grant{1 << 31, Term, 7, holder}, allowed(5000))
		for b.Loop() {
			k.Decide(k.now, k.limits, 1, &o, &f)
		}
	})
	b.Run("nothing", func(b *testing.B) {
		other := limitsOf(b, "other", "10000/1h")
		for b.Loop() {
			if k.Has(other[0].ID.Key) {
				b.Fatal("Has() = true for a key that was never stored")
			}
		}
	})
	b.Run("want", func(b *testing.B) {
		other := limitsOf(b, "other", "10000/1h")
		now := k.now
		for b.Loop() {
			k.HitsToBorrow(now, other, 1)
			now += 100 * ms
		}
	})
}
