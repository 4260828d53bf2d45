package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/transport"
)

const (
	// costOfFloodCheck is fifty times the real cost, so that a few checks are a flood.
	costOfFloodCheck = time.Millisecond
	// floodConnections bounds the flood's checks in one node.
	floodConnections = 60
	// recoveryTime is how soon after its trigger a cluster must decide every check again.
	recoveryTime = 2 * time.Second
)

// overloadTriggers make nodes late. Each adds its steps from the time at, and returns when it is over. A CPU limit stays.
var overloadTriggers = []struct {
	name string
	plan func(s *sim, at time.Duration) (end time.Duration)
}{
	{"flood", func(s *sim, at time.Duration) time.Duration {
		s.limitCPU()
		return s.floodAt(at)
	}},
	{"limit", func(s *sim, at time.Duration) time.Duration { // the limit comes when the flood has begun
		s.cpuQuota = simPeriod
		s.at(at+time.Second, s.limitCPU)
		return s.floodAt(at)
	}},
	{"stolen", func(s *sim, at time.Duration) time.Duration {
		end := at + s.span(3*time.Second, 6*time.Second)
		for _, name := range s.names[:1+s.rng.IntN(s.first)] {
			for from := at; from < end; from += s.span(5*time.Millisecond, 50*time.Millisecond) {
				d := s.span(30*time.Millisecond, 200*time.Millisecond)
				s.at(from, func() { s.get(name).cpu.steal(d) })
				from += d
			}
		}
		return end
	}},
	{"heal", func(s *sim, at time.Duration) time.Duration {
		s.limitCPU()
		s.at(at, s.splitNow)
		healedAt := at + s.span(time.Second, 4*time.Second)
		s.at(healedAt, s.heal)
		return s.floodAt(healedAt - time.Second)
	}},
	{"crash", func(s *sim, at time.Duration) time.Duration {
		s.limitCPU()
		s.at(at+s.span(0, 3*time.Second), func() { s.crashOne(s.rng.IntN(2) == 0, 0) })
		return s.floodAt(at)
	}},
	{"start", func(s *sim, at time.Duration) time.Duration { // all nodes start at once, with little CPU
		s.resize(8 + s.rng.IntN(5))
		s.cpuQuota = 5 * time.Millisecond
		s.at(0, s.limitCPU)
		return at
	}},
}

// TestOverload applies each trigger to a cluster with default timers. It must recover by itself, and keep its limits.
// Without the tag long it runs one trigger for each seed.
func TestOverload(t *testing.T) {
	for i, trigger := range overloadTriggers {
		class := simClass{name: trigger.name, plan: func(s *sim) {
			s.hasCPU = true
			s.expectRecovery(trigger.plan(s, s.firstFaultAt()))
		}}
		for seed := *simFirst; seed < *simFirst+uint64(*simSeeds); seed++ {
			if long || uint64(i) == (seed-1)%uint64(len(overloadTriggers)) {
				t.Run(fmt.Sprint(trigger.name, "/", seed), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { runSim(t, simDistance{}, class, seed, new(simSum)) })
				})
			}
		}
	}
}

// The same flood collapses a cluster whose timeouts are fixed.
func TestAFloodNeedsTimeoutsThatAdapt(t *testing.T) {
	shareOfBestRate := func(hasFixedTimers bool) (share float64) {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, "flood", 1, false)
			defer s.end()
			s.resize(3)
			const quota = 10 * time.Millisecond
			s.hasCPU, s.hasFixedTimers, s.cpuQuota = true, hasFixedTimers, quota
			if hasFixedTimers {
				s.cpuQuota = simPeriod // otherwise even its start may collapse
			}
			s.boot()
			for _, x := range s.live() {
				x.cpu.limit(quota, s.span(1, simPeriod))
			}
			const d = 10 * time.Second
			best := 3 * float64(d/simPeriod) * float64(quota/costOfFloodCheck)
			share = float64(s.flood(d)) / best
		})
		return share
	}
	fixed, adapted := shareOfBestRate(true), shareOfBestRate(false)
	t.Logf("decided, as a share of the best rate: %.2f with fixed timeouts, %.2f with adapted ones", fixed, adapted)
	if fixed > 0.7 || adapted < 0.8 {
		t.Errorf("want at most 0.7 with fixed timeouts, and at least 0.8 with adapted ones")
	}
}

// limitCPU gives each node a limit of 100m to 250m, also those that start later.
func (s *sim) limitCPU() {
	s.cpuQuota = s.span(10*time.Millisecond, 25*time.Millisecond)
	for _, x := range s.live() {
		x.cpu.limit(s.cpuQuota, s.span(1, simPeriod))
	}
}

// floodAt adds a flood, and returns its end.
func (s *sim) floodAt(at time.Duration) (end time.Duration) {
	d := s.span(4*time.Second, 6*time.Second)
	s.at(at, func() { s.inBackground(func() { s.flood(d) }) })
	return at + d
}

// flood sends each node three checks for each one that a limit of 250m allows. It returns how many were decided in time.
func (s *sim) flood(d time.Duration) (decided int64) {
	limits, err := transport.NewLimitCache().Limits([][]byte{[]byte("1000/1h")})
	s.must(err)
	var count atomic.Int64
	var all sync.WaitGroup
	for _, x := range s.live() {
		connections, reading := make(chan struct{}, floodConnections), make(chan struct{}, 1)
		check := func(key string) {
			defer func() { <-connections }()
			giveUpAt := time.Now().Add(transport.DefaultTimeout)
			reading <- struct{}{}
			x.cpu.use(costOfFloodCheck)
			time.Sleep(costOfFloodCheck)
			<-reading
			r := transport.Request{Checks: []transport.Check{{Key: []byte(key), Limits: limits, Hits: 1}}}
			x.Check(&r)
			if r.Decisions[0].Via != transport.ViaUnavailable && time.Now().Before(giveUpAt) {
				count.Add(1)
			}
		}
		all.Go(func() {
			const gap = 4 * costOfFloodCheck / 3
			for i := 0; i < int(d/gap) && !x.dead.Load(); i++ {
				time.Sleep(gap)
				select {
				case connections <- struct{}{}:
					all.Go(func() { check(fmt.Sprint("flood/", x.name, i)) })
				default:
				}
			}
		})
	}
	all.Wait()
	return count.Load()
}

// expectRecovery adds the steps that verify that no check fails from recoveryTime after the end of a trigger.
func (s *sim) expectRecovery(end time.Duration) {
	var failed int
	s.at(end+recoveryTime, func() { failed = s.ledger.failures() })
	s.at(end+recoveryTime+3*time.Second, func() {
		if again := s.ledger.failures() - failed; again > 0 {
			s.errorf("COLLAPSED: %d checks failed over %v after the trigger", again, recoveryTime)
		}
	})
}
