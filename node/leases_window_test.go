package node

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// An allowedHit is an allowed check, as its caller sees it.
type allowedHit struct {
	from, to time.Duration // when the caller sent it, and had the response
	hits     int64
	via      transport.Via
}

// checkEverywhere has callers at all nodes ask for a key, and returns what was allowed. In each cycle
// they are busy for the first third. Cycle 0: they are always busy.
func (s *sim) checkEverywhere(key string, d, cycle time.Duration, maxHits int64, limits ...transport.Limit) (allowed []allowedHit, checks int) {
	const think = 500 * time.Microsecond
	var mu sync.Mutex
	var all sync.WaitGroup
	begin := s.now()
	end := begin + d
	for i, x := range s.live() {
		for caller := range 3 {
			all.Go(func() {
				r := rand.New(rand.NewPCG(uint64(i), uint64(caller)))
				for s.now() < end {
					if cycle > 0 && (s.now()-begin)%cycle >= cycle/3 {
						time.Sleep(cycle - (s.now()-begin)%cycle)
						continue
					}
					h := allowedHit{from: s.now(), hits: 1 + r.Int64N(maxHits)}
					d := s.request(x, check(key, h.hits, limits...))[0]
					h.to, h.via = s.now(), d.Via
					mu.Lock()
					checks++
					if d.Via == transport.ViaUnavailable {
						s.errorf("%s: nobody decided", key)
					} else if d.Allowed {
						allowed = append(allowed, h)
					}
					mu.Unlock()
					time.Sleep(time.Duration(r.ExpFloat64() * float64(think)))
				}
			})
		}
	}
	all.Wait()
	return allowed, checks
}

func sum(hits []allowedHit) (n int64) {
	for _, h := range hits {
		n += h.hits
	}
	return n
}

// maxInSlidingWindow returns the most hits whose checks lie within one window.
func maxInSlidingWindow(hits []allowedHit, w time.Duration) (maxHits int64, at time.Duration) {
	slices.SortFunc(hits, func(a, b allowedHit) int { return int(a.from - b.from) })
	for i := range hits {
		n := int64(0)
		for k := i; k < len(hits) && hits[k].from < hits[i].from+w; k++ {
			if hits[k].to < hits[i].from+w {
				n += hits[k].hits
			}
		}
		if n > maxHits {
			maxHits, at = n, hits[i].from
		}
	}
	return maxHits, at
}

// maxInFixedWindow returns the most hits whose checks lie within one aligned window.
func (s *sim) maxInFixedWindow(hits []allowedHit, w time.Duration) (maxHits int64, at time.Duration) {
	windows := map[int64]int64{}
	for _, h := range hits {
		from, to := s.begin.Add(h.from).UnixNano()/int64(w), s.begin.Add(h.to).UnixNano()/int64(w)
		if from == to {
			windows[from] += h.hits
			if windows[from] > maxHits {
				maxHits, at = windows[from], h.from
			}
		}
	}
	return maxHits, at
}

// hitsOverTokenBucket returns by how much the hits of some span exceed a full bucket and its refill
// in that span.
func hitsOverTokenBucket(hits []allowedHit, rate, burst float64) (over float64, from, to time.Duration) {
	slices.SortFunc(hits, func(a, b allowedHit) int { return int(a.to - b.to) })
	for i := range hits {
		begin, n := hits[i].from, 0.0
		for k := range hits {
			if h := hits[k]; h.from >= begin {
				n += float64(h.hits)
				if x := n - burst - rate*(h.to-begin).Seconds(); x > over {
					over = x
					from = begin
					to = h.to
				}
			}
		}
	}
	return over, from, to
}

// The functions above must tell too many hits from enough.
func TestLeaseJudges(t *testing.T) {
	at := func(ms, n int64) allowedHit {
		return allowedHit{from: time.Duration(ms) * time.Millisecond, to: time.Duration(ms+1) * time.Millisecond, hits: n}
	}
	if n, _ := maxInSlidingWindow([]allowedHit{at(0, 5), at(900, 5), at(1000, 3)}, time.Second); n != 10 {
		t.Errorf("sliding: %d; want 10", n)
	}
	if n, _ := maxInSlidingWindow([]allowedHit{at(10, 5), at(900, 5), at(1005, 3)}, time.Second); n != 13 {
		t.Errorf("sliding: %d; want 13", n)
	}
	if over, _, _ := hitsOverTokenBucket([]allowedHit{at(0, 100), at(500, 51)}, 100, 100); over < 0.8 || over > 1 {
		t.Errorf("token: %v over; want 0.8 to 1", over)
	}
	if over, _, _ := hitsOverTokenBucket([]allowedHit{at(0, 100), at(500, 50)}, 100, 100); over > 0 {
		t.Errorf("token: %v over; want 0", over)
	}
	s := &sim{begin: time.Unix(1000, 0)}
	if n, _ := s.maxInFixedWindow([]allowedHit{at(10, 5), at(998, 5), at(1000, 3), at(999, 100)}, time.Second); n != 10 {
		t.Errorf("fixed: %d; want 10", n)
	}
}
