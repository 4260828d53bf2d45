//go:build !race

// Simulations of jobs with many callers. They are too slow for the race detector.

package node

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Callers acquire permits through all nodes. A third of them die, and so does a node. No more than
// 20 run at once, except for permits that the dead node had granted and not yet replicated. After
// `max`, all permits of the dead callers are free.
func TestPermitsInACluster(t *testing.T) {
	inSim(t, func(s *sim) {
		const maxCount = 20
		l := limit(t, "20 concurrent max=10s")
		r := rand.New(rand.NewPCG(3, 4))
		var mu sync.Mutex // protects the following
		running := map[string]time.Time{}
		top := 0
		began := 0
		end := time.Now().Add(35 * time.Second)
		var callers sync.WaitGroup
		for i := range 200 {
			dies := r.IntN(3) == 0
			works, node := time.Duration(r.IntN(3000))*time.Millisecond, r.IntN(100)
			callers.Go(func() {
				for k := 0; time.Now().Before(end); k++ {
					nodes := s.live()
					id := fmt.Sprint(i, "-", k)
					d := s.request(nodes[node%len(nodes)], job("exports", bucket.Reserve, id, 1, l))[0]
					if !d.Allowed {
						if d.Retry > time.Second {
							t.Errorf("a wait of %v; want at most a second", d.Retry)
						}
						time.Sleep(max(d.Retry, 10*time.Millisecond))
						continue
					}
					mu.Lock()
					for id, since := range running { // of those that died
						if time.Since(since) >= 10*time.Second {
							delete(running, id)
						}
					}
					running[id] = time.Now()
					top, began = max(top, len(running)), began+1
					mu.Unlock()
					time.Sleep(works)
					if dies && k > 2 {
						return
					}
					mu.Lock()
					delete(running, id)
					mu.Unlock()
					s.request(nodes[node%len(nodes)], job("exports", bucket.Settle, id, bucket.AsReserved, l))
				}
			})
		}
		time.Sleep(20 * time.Second)
		_, holder := s.otherAndHolder("exports")
		mu.Lock()
		if top != maxCount {
			t.Errorf("%d ran at once; want exactly the limit", top)
		}
		unreplicated := 0
		for _, since := range running {
			if time.Since(since) < 100*time.Millisecond {
				unreplicated++
			}
		}
		mu.Unlock()
		s.crash(holder, true)
		callers.Wait()
		if top > maxCount+unreplicated || began < 300 {
			t.Errorf("%d ran at once, %d in all; %d had begun just before the crash", top, began, unreplicated)
		}
		time.Sleep(10 * time.Second)
		for i := range maxCount + 1 {
			if d := s.request(s.live()[i%2], job("exports", bucket.Reserve, fmt.Sprint("last", i), 1, l))[0]; d.Allowed != (i < maxCount) {
				t.Fatalf("place %d of an empty limit: %+v", i+1, d)
			}
		}
	})
}

// Callers estimate their costs wrong by up to a half. What they really spend in a window exceeds
// the limit by no more than what was under-estimated and in flight.
func TestWrongEstimates(t *testing.T) {
	inSim(t, func(s *sim) {
		const maxCount = 100_000
		l := limit(t, "100000/1m")
		type spending struct {
			at   time.Time
			cost int
		}
		var mu sync.Mutex // protects the following
		var spent []spending
		under, worst := 0, 0 // in flight: what the jobs cost beyond their estimates
		end := time.Now().Add(100 * time.Second)
		var callers sync.WaitGroup
		for i := range 64 {
			r := rand.New(rand.NewPCG(5, uint64(i)))
			callers.Go(func() {
				for k := 0; time.Now().Before(end); k++ {
					cost := 1000 + r.IntN(9000)
					estimate := cost/2 + r.IntN(cost)
					id := fmt.Sprint(i, "-", k)
					nodes := s.live()
					d := s.request(nodes[r.IntN(len(nodes))], job("ai", bucket.Reserve, id, int64(estimate), l))[0]
					if !d.Allowed {
						time.Sleep(d.Retry)
						continue
					}
					mu.Lock()
					spent = append(spent, spending{time.Now(), cost})
					under += max(cost-estimate, 0)
					worst = max(worst, under)
					mu.Unlock()
					time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
					if d := s.request(nodes[r.IntN(len(nodes))], job("ai", bucket.Settle, id, int64(cost), l))[0]; !d.Settled {
						t.Errorf("decision = %+v; want settled", d)
					}
					mu.Lock()
					under -= max(cost-estimate, 0)
					mu.Unlock()
				}
			})
		}
		callers.Wait()
		maxPerMinute, total := 0, 0
		for i, from := 0, 0; i < len(spent); i++ {
			for total += spent[i].cost; spent[i].at.Sub(spent[from].at) >= time.Minute; from++ {
				total -= spent[from].cost
			}
			maxPerMinute = max(maxPerMinute, total)
		}
		t.Logf("at most %d in a minute; %d were in flight and under-estimated", maxPerMinute, worst)
		if maxPerMinute > maxCount+worst || maxPerMinute < maxCount*8/10 {
			t.Errorf("%d in a minute; the limit is %d, and %d were in flight and under-estimated", maxPerMinute, maxCount, worst)
		}
	})
}
