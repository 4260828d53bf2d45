package table

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

var regionNoon = bucket.Instant(time.Date(2027, 1, 10, 12, 0, 0, 0, time.UTC).UnixMicro())

// A testRegion is a table with one counter.
type testRegion struct {
	t       *testing.T
	table   *Table
	limit   bucket.Limit
	charges uint16
}

func newTestRegions(t *testing.T, count int, limit string) (all []*testRegion) {
	l, err := bucket.Parse(limit)
	if err != nil {
		t.Fatal(err)
	}
	for rank := range count {
		r := &testRegion{t: t, table: NewTable(Config{Partitions: 1, MaxEntries: 1 << 12}), limit: l}
		r.table.SetRegions(Regions{rank, count})
		r.table.Partition(0).SetGeneration(GenerationName{Epoch: 1, StartID: 1})
		r.table.Partition(0).SetState(Open, 1)
		all = append(all, r)
	}
	return all
}

func (r *testRegion) requests(now bucket.Instant) []LimitRequest {
	return []LimitRequest{{ID: NewHasher(nil).Key([]byte("k")).ID(r.limit.Window, 1), Limit: r.limit, Calendar: r.limit.CalendarAt(now)}}
}

func (r *testRegion) do(now bucket.Instant, job Job, hits int64) (out bucket.Outcome) {
	r.t.Helper()
	var err error
	switch p := r.table.Partition(0); {
	case job.Op != bucket.Ask:
		err = p.Do(now, r.requests(now), job, hits, &out)
	case hits < 0:
		reqs := r.requests(now)
		reqs[0].Refundable = RefundsEverywhere
		err = p.Refund(now, reqs, uint32(-hits), 0, &out)
	default:
		err = p.Take(now, r.requests(now), uint32(hits), &out)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

func (r *testRegion) used(now bucket.Instant) uint64 { return r.do(now, Job{}, 0).Current }

// charge applies hits that another region has spent at an instant.
func (r *testRegion) charge(now, at bucket.Instant, hits int64) {
	r.charges++
	r.do(now, Job{LateInSeries(&r.limit, now.Sub(at)), JobInSeries(1, r.charges)}, hits)
}

// sendTotals is a round of the comparison. meanwhile runs between its two messages.
func (r *testRegion) sendTotals(now bucket.Instant, to *testRegion, meanwhile func()) {
	const travel = 150 * time.Millisecond
	totals, _ := r.table.AppendTotals(nil, now, 0)
	for i := range totals {
		standing := to.table.CompareTotal(now.Add(travel), &totals[i], false)
		if meanwhile != nil {
			meanwhile()
		}
		totals[i].Had = standing.Had
		if standing.Comparison == TakenBack {
			r.table.TakeBack(now.Add(travel), &totals[i], standing.Ends)
		} else {
			to.table.CompareTotal(now.Add(travel), &totals[i], true)
		}
	}
	err := NewTable(Config{Partitions: 1}).Partition(0).PrepareInto(new(Prepared), now, to.table.Partition(0).ExportAll(now.Add(travel), true))
	if err != nil {
		r.t.Fatalf("a replica rejects the raised counter: %v", err)
	}
}

// runWorkers lets callers ask as soon as their last response allows, and returns what each region has admitted from
// the third window on. workers has their number in each region.
func runWorkers(t *testing.T, limit string, workers []int, windows int, random *rand.Rand) []int {
	const step, sendEvery, distance = 5 * time.Millisecond, 100 * time.Millisecond, 100 * time.Millisecond
	type charge struct {
		from    int
		arrives bucket.Instant
	}
	regions, admitted := newTestRegions(t, len(workers), limit), make([]int, len(workers))
	window := regions[0].limit.Window.Micros()
	var travelling []charge
	asksAt, phases := make([][]bucket.Instant, len(workers)), make([]bucket.Instant, len(workers))
	for i, n := range workers {
		asksAt[i], phases[i] = make([]bucket.Instant, n), bucket.Instant(random.Int64N(sendEvery.Microseconds()))
		for w := range n { // so that first-hit windows begin apart
			asksAt[i][w] = regionNoon + phases[i]*3
		}
	}
	for now := regionNoon; now < regionNoon+bucket.Instant(windows+2)*window; now = now.Add(step) {
		travelling = slices.DeleteFunc(travelling, func(c charge) bool {
			for i, r := range regions {
				if c.arrives <= now && i != c.from {
					r.charge(now, now, 1)
				}
			}
			return c.arrives <= now
		})
		for i, r := range regions {
			for w, at := range asksAt[i] {
				if at > now {
					continue
				}
				out := r.do(now, Job{}, 1)
				asksAt[i][w] = now.Add(out.Retry)
				if !out.Allowed {
					continue
				}
				interval := bucket.Instant(sendEvery.Microseconds())
				travelling = append(travelling, charge{i, (now + interval - (now+phases[i])%interval).Add(distance)})
				if now >= regionNoon+2*window {
					admitted[i]++
				}
			}
		}
	}
	return admitted
}

func TestWorkersInSeveralRegionsStayNearTheLimit(t *testing.T) {
	const windows = 20
	for i, algorithm := range []string{"sliding_window", "fixed_window", "first_hit_window", "token_bucket"} {
		for k, rate := range []struct{ count, seconds int }{{10, 2}, {1, 2}, {5, 3}, {100, 1}, {300, 6}} {
			for _, workers := range variants(i+k, [][]int{{8, 8, 8}, {8, 8, 0}, {8, 8}, {20, 1, 1}, {8, 0, 0}}...) {
				limit := fmt.Sprintf("%d/%ds %s", rate.count, rate.seconds, algorithm)
				admitted := runWorkers(t, limit, workers, windows, rand.New(rand.NewPCG(1, uint64(rate.count))))
				sum, least := 0, 0.65 // another region's hit counts from its arrival, which is a fifth of the shortest window
				for _, n := range admitted {
					sum += n
				}
				if workers[1] == 0 {
					least = 0.95
				}
				isStarved := workers[1] == workers[0] && admitted[1] == 0 && rate.count > 1 && algorithm != "token_bucket"
				if got := float64(sum) / float64(windows*rate.count); got < least || got > 1.15 || isStarved {
					t.Errorf("%s: workers %v get %v, which is %.2f of the limit; want %.2f to 1.15, and some in each busy region", limit, workers, admitted, got, least)
				}
			}
		}
	}
}

func TestARaceEndsWhenTheOthersStop(t *testing.T) {
	r := newTestRegions(t, 3, "10/1h fixed_window")[0]
	r.do(regionNoon, Job{}, 10)
	r.charge(regionNoon, regionNoon, 20)
	opens := regionNoon.Add(time.Hour)
	r.do(opens, Job{}, 3)
	if out := r.do(opens, Job{}, 7); out.Allowed || out.Retry > time.Second {
		t.Errorf("at the start of the next window, the rest of the limit gets %+v; want a short denial", out)
	}
	if out := r.do(opens.Add(4*time.Second), Job{}, 7); !out.Allowed {
		t.Errorf("4 s later it gets %+v; want it allowed", out)
	}
	r.table.Expire(opens.Add(raceWindows*time.Hour), 1)
	if got := r.table.races.Load(); got != 0 {
		t.Errorf("%d races remain, want none", got)
	}
}

var comparedLimits = []string{
	"200/month fixed_window", "200/1d fixed_window time_zone=Asia/Kolkata", "200/1d", "8/1d", "100000/1d", "200/1d first_hit_window",
	"200/1w token_bucket",
}

func TestATotalMakesUpForLostHits(t *testing.T) {
	for _, limit := range comparedLimits {
		all := newTestRegions(t, 3, limit)
		origin, behind, rebuilt, now := all[0], all[1], all[2], regionNoon
		for i := range 8 {
			now = now.Add(time.Minute)
			origin.do(now, Job{}, 1)
			if i < 5 {
				behind.charge(now, now, 1)
			}
		}
		for range 2 {
			origin.sendTotals(now, behind, nil)
			behind.sendTotals(now, rebuilt, nil)
			rebuilt.sendTotals(now, origin, nil)
		}
		for _, after := range []time.Duration{time.Second, 5 * time.Hour, 28 * time.Hour, 31 * 24 * time.Hour} {
			want, a, b := origin.used(now.Add(after)), behind.used(now.Add(after)), rebuilt.used(now.Add(after))
			var rounding uint64
			if origin.limit.Algorithm == bucket.TokenBucket && after > time.Second {
				rounding = 1 // a total has whole tokens
			}
			if max(want, a, b)-min(want, a, b) > rounding || (after == time.Second && want != 8) {
				t.Errorf("%s: after %v the regions count %d, %d and %d hits; want the same, and 8 at first", limit, after, want, a, b)
			}
		}
	}
}

// A counter that is raised too far would raise all others, for ever.
func TestTotalsAddNothingIfNoChargeIsLost(t *testing.T) {
	for _, limit := range append(comparedLimits, "50/20m", "5000/1h token_bucket", "9/10m", "90/30m fixed_window") {
		random := rand.New(rand.NewPCG(1, 2))
		compared, alone := newTestRegions(t, 2, limit), newTestRegions(t, 2, limit)
		window, now := compared[0].limit.Window.Longest(), regionNoon
		for range 400 {
			from, hits := random.IntN(2), 1+random.Int64N(int64(compared[0].limit.Count)/20+1)
			delay := time.Duration(random.Int64N(int64(time.Second)))
			for _, pair := range [][]*testRegion{compared, alone} {
				pair[from].do(now, Job{Op: bucket.Charge}, hits)
				pair[1-from].charge(now.Add(delay), now.Add(delay), hits)
			}
			now = now.Add(time.Second + time.Duration(random.Int64N(int64(window/10))))
			compared[from].sendTotals(now, compared[1-from], nil)
			compared[1-from].sendTotals(now, compared[from], nil)
			now = now.Add(time.Second)
			for i := range compared {
				if got, want := compared[i].used(now), alone[i].used(now); got != want {
					t.Fatalf("%s: at %v region %d counts %d hits, want %d as without totals", limit, now.Sub(regionNoon), i, got, want)
				}
			}
		}
	}
}

func TestATotalUndoesNoEnd(t *testing.T) {
	for _, limit := range comparedLimits {
		now := regionNoon
		for name, test := range map[string]struct {
			before, meanwhile func(sender, receiver *testRegion)
			want              uint64
		}{
			"a reservation": {before: func(s, _ *testRegion) { s.do(now, Job{bucket.Reserve, 7}, 2) }, want: 5},
			"a lease": {before: func(s, _ *testRegion) {
				s.table.Partition(0).Lease(now, s.requests(now), 100, time.Second, new(bucket.Outcome))
			}, want: 5},
			"a refund that is under way": {meanwhile: func(_, r *testRegion) { r.do(now, Job{}, -3) }, want: 2},
			"a reset that was lost":      {before: func(_, r *testRegion) { r.do(now, Job{}, -bucket.MaxHits) }},
			"a refund that was lost":     {before: func(_, r *testRegion) { r.do(now, Job{}, -3) }, want: 2},
			"hits after a common reset": {before: func(s, r *testRegion) {
				s.do(now, Job{}, -bucket.MaxHits)
				r.do(now, Job{}, -bucket.MaxHits)
				s.do(now, Job{}, 3)
			}, want: 3},
		} {
			all := newTestRegions(t, 2, limit)
			sender, receiver := all[0], all[1]
			sender.do(now-minute, Job{}, 5)
			receiver.charge(now-minute, now-minute, 5)
			if test.before != nil {
				test.before(sender, receiver)
			}
			sender.sendTotals(now, receiver, func() {
				if test.meanwhile != nil {
					test.meanwhile(sender, receiver)
				}
			})
			if got := receiver.used(now.Add(time.Second)); got != test.want {
				t.Errorf("%s, %s: the receiver counts %d hits, want %d", limit, name, got, test.want)
			}
		}
	}
}

// A region loses some of what the other has done, as if it had restarted from an older snapshot.
func TestRegionsConvergeOnRefundsAndResets(t *testing.T) {
	for _, limit := range comparedLimits {
		for seed := range uint64(200) {
			random := rand.New(rand.NewPCG(seed, 3))
			all, now := newTestRegions(t, 3, limit), regionNoon
			var history []int64
			var want int64
			losesFrom := random.IntN(6)
			for step := range 6 {
				hits := []int64{3, 1, -2, -bucket.MaxHits}[random.IntN(4)]
				now, want, history = now.Add(time.Minute), max(want+hits, 0), append(history, hits)
				all[0].do(now, Job{Op: bucket.Charge}, max(hits, 0))
				all[0].do(now, Job{}, min(hits, 0))
				if step < losesFrom {
					all[1].do(now, Job{Op: bucket.Charge}, max(hits, 0))
					all[1].do(now, Job{}, min(hits, 0))
				}
			}
			for range 4 {
				for _, pair := range random.Perm(9) {
					if now = now.Add(time.Second); pair/3 != pair%3 {
						all[pair/3].sendTotals(now, all[pair%3], nil)
					}
				}
			}
			for i, r := range all {
				if got := r.used(now.Add(time.Second)); got != uint64(want) {
					t.Fatalf("%s: %v, of which region 1 has %d and region 2 none: region %d counts %d, want %d", limit, history, losesFrom, i, got, want)
				}
			}
		}
	}
}

func TestALateResetSparesTheLaterHitsOfItsRegion(t *testing.T) {
	for _, limit := range comparedLimits {
		all, healed := newTestRegions(t, 2, limit), regionNoon.Add(5*time.Minute)
		for _, r := range all {
			r.do(regionNoon-minute, Job{}, 5)
		}
		all[0].do(regionNoon, Job{}, -bucket.MaxHits)
		all[0].do(regionNoon+second, Job{}, 3) // its charge is lost
		all[1].do(healed, Job{LateReset(healed.Sub(regionNoon)), JobInSeries(1, 1)}, -bucket.MaxHits)
		all[0].sendTotals(healed+second, all[1], nil)
		all[1].sendTotals(healed+2*second, all[0], nil)
		if a, b := all[0].used(healed+3*second), all[1].used(healed+3*second); a != 3 || b != 3 {
			t.Errorf("%s: the regions count %d and %d hits, want the 3 since the reset", limit, a, b)
		}
	}
}

func TestACallerInOneRegionStartsNoRaceInTheOthers(t *testing.T) {
	for _, limit := range []string{"10/2s", "10/2s first_hit_window"} {
		r, now := newTestRegions(t, 2, limit)[0], regionNoon
		for _, delay := range []time.Duration{190, 110, 150, 100} {
			arrives := now.Add(delay * time.Millisecond)
			r.charge(arrives, arrives, 10)
			if got := r.used(arrives.Add(time.Second)); got != 10 || r.table.races.Load() > 0 {
				t.Fatalf("%s: %d hits count, and there are %d races; want 10 and none", limit, got, r.table.races.Load())
			}
			now = now.Add(2 * time.Second)
		}
	}
}

func TestOnlyCountersHaveTotals(t *testing.T) {
	for _, limit := range []string{"1/1h lockout=1h", "5/1h distinct", "5 concurrent max=1h"} {
		table := NewTable(Config{Partitions: 4093})
		l, _ := bucket.Parse(limit)
		key := NewHasher(nil).Key([]byte("k"))
		partition := key.Partition(4093)
		table.Partition(partition).SetState(Open, 1)
		for job := range bucket.JobID(3) {
			reqs := []LimitRequest{{ID: key.ID(l.Window, 1), Limit: l, CountDenied: true, Value: uint32(job + 1), Refundable: bucket.RefundableNothing}}
			if err := table.Partition(partition).Do(regionNoon, reqs, Job{bucket.Reserve, job + 1}, 1, new(bucket.Outcome)); err != nil {
				t.Fatal(err)
			}
		}
		totals, _ := table.AppendTotals(nil, regionNoon, partition)
		if isCounter := l.Unit == bucket.Hits; (isCounter && len(totals) != 1) || (!isCounter && len(totals) > 0) {
			t.Errorf("%s has the totals %+v, want one for a counter of hits and no other", limit, totals)
		}
	}
}

func TestAResetFromBeforeANodeHadRegionsClearsNoOtherRegion(t *testing.T) {
	for _, limit := range comparedLimits {
		all := newTestRegions(t, 2, limit)
		serving, tried := all[0], all[1]
		serving.do(regionNoon, Job{}, 5)
		regions := tried.table.regions.Swap(nil)
		tried.do(regionNoon, Job{}, 1)
		tried.do(regionNoon+minute, Job{}, -bucket.MaxHits)
		tried.table.SetRegions(*regions)
		serving.sendTotals(regionNoon+2*minute, tried, nil)
		if got := serving.used(regionNoon + 3*minute); got != 5 {
			t.Errorf("%s: the serving region counts %d, want 5", limit, got)
		}
	}
}
