package table

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// These tests compare a sliding window with an exact log of the hits that it has allowed. A denial is needless
// if that log had room. To print their share for all counts, windows and callers:
//
//	go test -tags long -run NeedlessDenials -v ./bucket/table

// A pattern is how a caller spaces its checks.
type pattern struct {
	name string
	load float64 // its rate, as a fraction of the limit
	// step returns the time from check i to the next one, in average gaps.
	step       func(r *rand.Rand, i, count int) float64
	obeysRetry bool
	// passesFrom and passesUpTo are the COUNTs under which it must never be denied.
	passesFrom, passesUpTo int
}

func evenSteps(*rand.Rand, int, int) float64 { return 1 }

// groupsOf returns steps that send so many checks at once.
func groupsOf(size func(count int) int) func(*rand.Rand, int, int) float64 {
	return func(_ *rand.Rand, i, count int) float64 {
		if n := size(count); (i+1)%n == 0 {
			return float64(n)
		}
		return 0
	}
}

// noise returns a number from 0 to 1 that depends only on i.
func noise(i int) float64 { return float64(rand.NewPCG(uint64(i), 1).Uint64()) / math.MaxUint64 }

var steadyPattern = pattern{name: "steady", load: 0.98, step: evenSteps, passesUpTo: 1e6}

// A timer that fires late does not move the next tick.
var tickerPattern = pattern{name: "ticker±5%", load: 0.98, passesUpTo: 1e6, step: func(_ *rand.Rand, i, _ int) float64 {
	return 1 + 0.05*(noise(i+1)-noise(i))
}}

var patterns = []pattern{
	steadyPattern,
	tickerPattern,
	// These errors add up. Under a small COUNT, the caller therefore exceeds the limit now and then.
	{name: "sleep±5%", load: 0.98, passesFrom: 60, passesUpTo: 1e6, step: func(r *rand.Rand, _, _ int) float64 { return 0.95 + 0.1*r.Float64() }},
	// The worst case of jitter: half a window is fast, and half is slow.
	{name: "drift±5%", load: 0.98, passesUpTo: 1e6, step: func(_ *rand.Rand, i, count int) float64 {
		if i%count < count/2 {
			return 0.95
		}
		return 1.05
	}},
	{name: "pauses", load: 0.98, passesUpTo: 1e6, step: func(r *rand.Rand, _, count int) float64 {
		if r.IntN(count) < 2 {
			return 1 + r.Float64()*float64(count)/30
		}
		return 1
	}},
	{name: "99.5%", load: 0.995, step: evenSteps, passesUpTo: 38_000},
	{name: "4 workers", load: 0.98, passesFrom: 255, passesUpTo: 1e6, step: func(_ *rand.Rand, i, _ int) float64 {
		return [...]float64{0.1, 1.3, 0.4, 2.2}[i%4]
	}},
	{name: "bursts 1%", load: 0.98, passesUpTo: 1e6, step: groupsOf(func(count int) int { return max(count/100, 1) })},
	{name: "bursts 10%", load: 0.98, step: groupsOf(func(count int) int { return count / 10 })},
	{name: "110%", load: 1.1, step: evenSteps},
	{name: "retrying", load: 1.1, step: evenSteps, obeysRetry: true},
}

// A loggedCaller checks one limit, and keeps the exact log.
type loggedCaller struct {
	t   *testing.T
	p   *Partition
	req LimitRequest
	r   *rand.Rand
	now bucket.Instant
	log []bucket.Instant // the allowed hits that are still in the window
}

func newLoggedCaller(t *testing.T, count int, window time.Duration) *loggedCaller {
	r := rand.New(rand.NewPCG(uint64(count), uint64(window)))
	start := noon + bucket.Instant(r.Int64N(window.Microseconds()))
	return &loggedCaller{t: t, p: openPartition(10), req: request(sliding(uint32(count), window), "k"), r: r, now: start}
}

// check spends one hit. It fails the test if the counter has fewer hits than the log.
func (c *loggedCaller) check() bucket.Outcome {
	for len(c.log) > 0 && c.log[0]+c.req.Limit.Window.Micros() <= c.now {
		c.log = c.log[1:]
	}
	out := take(c.t, c.p, c.now, 1, c.req)
	if out.Allowed {
		c.log = append(c.log, c.now)
	}
	if len(c.log) > int(out.Current) || (out.Allowed && len(c.log) > int(c.req.Limit.Count)) {
		c.t.Fatalf("%v: Take() = %+v, with %d hits in the window", c.req.Limit, out, len(c.log))
	}
	return out
}

type denials struct{ checks, denied, needless int }

// follow sends checks for so many windows.
func (c *loggedCaller) follow(p pattern, windows float64) (d denials) {
	count, span := int(c.req.Limit.Count), float64(c.req.Limit.Window.Micros())
	start, gap := c.now, span/float64(count)/p.load
	for elapsed := 0.0; elapsed < windows*span; d.checks++ {
		out := c.check()
		if !out.Allowed {
			d.denied++
			if len(c.log) < count {
				d.needless++
			}
			if p.obeysRetry {
				c.retryAfter(out.Retry)
				elapsed = float64(c.now - start)
			}
		}
		elapsed += gap * p.step(c.r, d.checks, count)
		c.now = start + bucket.Instant(elapsed)
	}
	return d
}

func (c *loggedCaller) retryAfter(wait time.Duration) {
	c.now = c.now.Add(wait)
	denied(c.t, c.p, c.now-1, 1, c.req)
	if out := c.check(); !out.Allowed {
		c.t.Fatalf("%v: Take() after a Retry of %v = %+v, want it allowed", c.req.Limit, wait, out)
	}
}

func TestNeedlessDenials(t *testing.T) {
	var report strings.Builder
	fmt.Fprintf(&report, "%12s", "limit")
	for _, p := range patterns {
		fmt.Fprintf(&report, "%11s", p.name)
	}
	for _, count := range []int{11, 20, 30, 39, 50, 60, 100, 120, 255, 256, 900, 1000, 10_000, 38_000, 39_700, 65_535, 65_536, 1e6} {
		windows := []time.Duration{30 * time.Minute, time.Second, time.Minute, 24 * time.Hour}
		if count > maxLoggedCount {
			continue
		}
		for _, window := range windows {
			fmt.Fprintf(&report, "\n%12v", sliding(uint32(count), window))
			for _, p := range patterns {
				d := newLoggedCaller(t, count, window).follow(p, 2.2+float64(randomRuns(10_000)/count))
				fmt.Fprintf(&report, "%10.2f%%", 100*float64(d.needless)/float64(d.checks))
				if p.passesFrom <= count && count <= p.passesUpTo && d.denied > 0 {
					t.Errorf("%d/%v, %s: %+v, want no denial", count, window, p.name, d)
				}
			}
		}
	}
	t.Logf("needless denials, of all checks:\n%s", &report)
}

func TestASteadyCallerPassesUnderEveryCount(t *testing.T) {
	counts := []int{10_000, 65_535, 65_536}
	for count := 11; count <= 300; count++ {
		counts = append(counts, count)
	}
	for _, count := range counts {
		if d := newLoggedCaller(t, count, time.Minute).follow(tickerPattern, 1.5); d.denied > 0 {
			t.Errorf("%d/1m: %+v, want no denial", count, d)
		}
	}
}

func TestABurstReturnsAtOnce(t *testing.T) {
	p, req := openPartition(10), request(sliding(1000, time.Minute), "k")
	now := slotStart(req)
	for range 1000 {
		now += second / 1000
		allowed(t, p, now, 1, req)
	}
	now = now.Add(denied(t, p, now, 1, req).Retry)
	allowed(t, p, now, 1000, req)
}

func TestASteadyCallerRecovers(t *testing.T) {
	burst := func(percent uint32) func(*loggedCaller) {
		return func(c *loggedCaller) {
			c.now += minute
			for range c.req.Limit.Count * percent / 100 {
				c.check()
			}
		}
	}
	for _, event := range []struct {
		name    string
		happen  func(*loggedCaller)
		windows float64 // for how long it may cause denials
	}{
		{"a small burst", burst(10), 2},
		{"a burst of half the limit", burst(50), 2 + 1.0/19},
		{"a burst of the whole limit", burst(100), 2},
		{"a raised limit", func(c *loggedCaller) { c.req.Limit.Count += c.req.Limit.Count / 10 }, 0},
		{"a lowered limit", func(c *loggedCaller) { c.req.Limit.Count -= c.req.Limit.Count / 10 }, 2},
		{"a new generation", func(c *loggedCaller) { c.p.SetGeneration(GenerationName{Epoch: 2}) }, 0},
		{"a handoff", func(c *loggedCaller) {
			next := openPartition(10)
			next.Replace(prepare(t, next, c.now+1234, c.p.ExportAll(c.now, true)))
			c.p, c.now = next, c.now+1234
		}, 1 + 1.0/9},
	} {
		for _, count := range []int{11, 30, 120, 255, 900, 20_000, 65_535, 100_000} {
			if count > maxLoggedCount {
				continue
			}
			c := newLoggedCaller(t, count, time.Minute)
			c.follow(steadyPattern, 1.5)
			event.happen(c)
			c.follow(steadyPattern, event.windows)
			if d := c.follow(steadyPattern, 2); d.denied > 0 {
				t.Errorf("%d/1m, from %.1f windows after %s: %+v, want no denial", count, event.windows, event.name, d)
			}
		}
	}
}

// slotStart returns the start of the limit's first slot after noon.
func slotStart(req LimitRequest) bucket.Instant {
	e := counter.New(req.ID, counter.KindFor(&req.Limit))
	_, end := e.SlotAround(noon)
	return end
}

// Two generations have a hit in the same slot, and the earlier one is refunded. The refund cannot tell them apart.
func TestARefundAcrossGenerationsKeepsTheLaterHit(t *testing.T) {
	req := request(sliding(100, time.Hour), "k")
	early := slotStart(req) + second
	late, end := early+minute, early+10*minute
	for name, run := range map[string]func(p *Partition, r bucket.Receipt){
		"after a claim": func(p *Partition, r bucket.Receipt) {
			allowed(t, p, early+5*minute, 1, req)
			other := openPartition(10)
			allowed(t, other, late, 1, req)
			allowed(t, other, end, 1, req)
			p.SetGeneration(GenerationName{Epoch: 2})
			*p.insertSpare(req.ID, counter.Slots1) = *other.own.find(req.ID, counter.SlidingFamily)
			refund(t, p, end, 1, r, req)
		},
		"before a merge": func(p *Partition, r bucket.Receipt) {
			allowed(t, p, end, 1, req)
			other := openPartition(10)
			other.SetState(Open, 2)
			other.SetGeneration(GenerationName{Epoch: 2})
			allowed(t, other, late, 1, req)
			allowed(t, other, end, 1, req)
			refund(t, other, end, 1, r, req)
			p.Merge(prepare(t, p, end, other.ExportAll(end, true)))
		},
	} {
		p := openPartition(10)
		run(p, allowed(t, p, early, 1, req).Receipt)
		if got := take(t, p, late+hour-1, 0, req).Current; got != 3 {
			t.Errorf("%s: Current = %d just before the later hit expires, want it and the 2 of other slots", name, got)
		}
	}
}

// A lease moves the counter's last hit into the future. That must not make older hits expire.
func TestALeaseExpiresNoHit(t *testing.T) {
	for _, claims := range []bool{false, true} {
		p, req := openPartition(10), request(sliding(1000, time.Minute), "k")
		first := slotStart(req) + second
		allowed(t, p, first, 1, req)
		allowed(t, p, first+30*second, 1, req)
		now := first + minute - 1
		if granted, _, err := p.Lease(now, []LimitRequest{req}, 500, time.Second, new(bucket.Outcome)); granted != 500 {
			t.Fatalf("Lease(500) = %d, %v", granted, err)
		}
		if claims {
			p.SetGeneration(GenerationName{Epoch: 2})
		}
		allowed(t, p, now, 498, req)
		denied(t, p, now, 1, req)
		allowed(t, p, now+second/10, 1, req)
	}
}

func TestASteadyCallerWithACostNeedsRoomForOneRequest(t *testing.T) {
	for _, count := range []int{10, 100, 250, 1000} {
		for cost := 2; cost <= 8; cost++ {
			c := newLoggedCaller(t, count, time.Minute)
			gap := float64(time.Minute.Microseconds()) * float64(cost) / (0.98 * float64(count-cost))
			for i := range 10 * count / cost {
				if out := take(t, c.p, c.now+bucket.Instant(float64(i)*gap), uint32(cost), c.req); !out.Allowed {
					t.Fatalf("under %v, request %d of %d hits is denied: %+v", c.req.Limit, i, cost, out)
				}
			}
		}
	}
}
