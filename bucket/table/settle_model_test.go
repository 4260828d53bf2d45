package table

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// Overlapping reservations, settlements and refunds are compared with a counter that keeps every hit and
// knows its final cost. The table must never count less than that counter, and at most a stated amount more.

// A keptHit is one spend of the ideal counter. A settlement or a refund lowers its hits in place.
type keptHit struct {
	at   bucket.Instant
	hits int64
}

// An idealCounter keeps every hit, oldest first.
type idealCounter struct {
	limit bucket.Limit
	hits  []*keptHit
}

func (c *idealCounter) spend(at bucket.Instant, hits int64) *keptHit {
	h := &keptHit{at, hits}
	c.hits = append(c.hits, h)
	return h
}

// refill returns the tokens that a bucket gains in some time.
func (c *idealCounter) refill(d bucket.Instant) float64 {
	return float64(d) * float64(c.limit.Count) / float64(c.limit.Window.Micros())
}

// used returns what counts at now, if the hits of a sliding window stay for `late` longer.
func (c *idealCounter) used(now, late bucket.Instant) (used float64) {
	window := c.limit.Window.Micros()
	var from bucket.Instant
	switch c.limit.Algorithm {
	case bucket.TokenBucket:
		for _, h := range c.hits {
			used = max(used-c.refill(h.at-from), 0) + float64(h.hits)
			from = h.at
		}
		return max(used-c.refill(now-from), 0)
	case bucket.SlidingWindow:
		from = now - window - late + 1
	default: // the runs begin each first-hit window on a whole minute
		from = now - now%window
	}
	for _, h := range c.hits {
		if h.at >= from {
			used += float64(h.hits)
		}
	}
	return used
}

// jobTraffic is the shape of a run.
type jobTraffic struct {
	jobs     int
	gap      bucket.Instant // the longest time between two starts
	duration bucket.Instant // of the longest job
	estimate int64          // the largest reservation
	receipts bool           // half of the jobs spend their estimate, and refund the rest with a receipt
}

// A settleRun sends traffic to a partition and to the ideal counter.
type settleRun struct {
	jobTraffic
	t     *testing.T
	r     *rand.Rand
	seed  int
	p     *Partition
	req   LimitRequest
	ideal idealCounter
	now   bucket.Instant
	due   []dueStep // earliest first

	// mayLose is by how many tokens a bucket may exceed the ideal one, and mayGain the reverse.
	mayLose, mayGain float64
	// misplaced is how many hits of a sliding window may count even later than by `late`.
	misplaced float64
	// late is how much longer the hits of a sliding window may count.
	late bucket.Instant
}

type dueStep struct {
	at  bucket.Instant
	run func()
}

func newSettleRun(t *testing.T, limit bucket.Limit, seed int, traffic jobTraffic) *settleRun {
	s := &settleRun{jobTraffic: traffic, t: t, r: rand.New(rand.NewPCG(uint64(seed), 11)), seed: seed, now: noon}
	s.p = openPartition(1 << 16)
	s.p.SetGeneration(GenerationName{1, 1})
	s.req = scoped(limit, "k")
	s.ideal.limit = limit
	s.late = limit.Window.Micros()/19 + 1 // one slot
	return s
}

func (s *settleRun) schedule(at bucket.Instant, run func()) {
	i, _ := slices.BinarySearchFunc(s.due, at+1, func(d dueStep, at bucket.Instant) int { return cmp.Compare(d.at, at) })
	s.due = slices.Insert(s.due, i, dueStep{at, run})
}

// upTo returns a random duration in whole milliseconds, so that some steps share an instant.
func (s *settleRun) upTo(d bucket.Instant) bucket.Instant {
	return bucket.Instant(s.r.Int64N(int64(d)/1000+1)) * 1000
}

// length returns about how long jobs keep starting.
func (s *settleRun) length() bucket.Instant { return bucket.Instant(s.jobs) * s.gap / 2 }

func (s *settleRun) run() {
	for at := noon; at < noon+2*s.length()+s.duration; at += minute {
		s.due = slices.Insert(s.due, 0, dueStep{at, func() {
			do(s.t, s.p, s.now, Job{Op: bucket.Charge}, 1, s.req)
			s.ideal.spend(s.now, 1)
		}})
	}
	slices.SortStableFunc(s.due, func(a, b dueStep) int { return cmp.Compare(a.at, b.at) })
	at := noon
	for i := range s.jobs {
		at += s.upTo(s.gap)
		s.schedule(at, func() { s.start(jobNumber(1 + i)) })
	}
	for len(s.due) > 0 {
		step := s.due[0]
		s.due = s.due[1:]
		s.now = step.at
		step.run()
		s.compare()
	}
}

// start begins a job, and schedules its end.
func (s *settleRun) start(id bucket.JobID) {
	estimate := 1 + s.r.Int64N(s.estimate)
	cost := []int64{0, estimate / 40, estimate / 40, s.r.Int64N(estimate + 1), estimate + estimate/8}[s.r.IntN(5)]
	job := Job{bucket.Reserve, id}
	if s.r.IntN(10) == 0 || (s.receipts && s.r.IntN(2) == 0) {
		job = Job{}
	}
	out := do(s.t, s.p, s.now, job, estimate, s.req)
	if !out.Allowed {
		return
	}
	spent := s.ideal.spend(s.now, estimate)
	s.schedule(s.now+s.upTo(s.duration), func() {
		switch {
		case job.ID != 0:
			do(s.t, s.p, s.now, Job{bucket.Settle, id}, cost, s.req)
			spent.hits = min(cost, estimate)
			s.ideal.spend(s.now, max(cost-estimate, 0))
		case s.receipts && cost < estimate:
			for range 2 {
				refundOnce(s.t, s.p, s.now, id, estimate-cost, out.Receipt, s.req)
			}
			spent.hits = cost
		}
	})
}

func (s *settleRun) compare() {
	const rounding = 1e-6
	got := float64(take(s.t, s.p, s.now, 0, s.req).Current)
	least := s.ideal.used(s.now, 0)
	most := s.ideal.used(s.now, s.late)
	switch s.req.Limit.Algorithm {
	case bucket.SlidingWindow:
		most += s.misplaced
	case bucket.TokenBucket:
		least -= s.mayGain
		most = math.Ceil(most + s.mayLose + rounding)
	}
	if got < least-rounding || got > most {
		s.t.Fatalf("seed %d, %+v: %v hits count after %v, want %.1f to %v", s.seed, s.jobTraffic, got, s.now.Sub(noon), least, most)
	}
}

// importOf returns a new partition with the contents of an export.
func (s *settleRun) importOf(export *Export) *Partition {
	export, _, err := ReadExport(AppendExport(nil, export))
	if err != nil {
		s.t.Fatal(err)
	}
	q := NewTable(Config{MaxEntries: 1 << 16}).Partition(0)
	q.Replace(prepare(s.t, q, s.now, export))
	return q
}

// hold makes a partition the next holder.
func (s *settleRun) hold(q *Partition, isClaim bool) {
	epoch, _ := s.p.State()
	if isClaim {
		q.SetGeneration(GenerationName{epoch + 2, epoch + 2})
	}
	q.SetState(Open, epoch+2)
	s.p = q
	// A move shifts the slots, so a refund may take the hits of a neighbor, whose own refund then takes older ones.
	s.late = 2 * (s.req.Limit.Window.Micros()/19 + 1)
	s.misplaced = float64(2 * s.estimate)
}

func (s *settleRun) handOff() {
	replica := s.importOf(s.p.ExportAll(s.now, false))
	replica.Apply(prepare(s.t, replica, s.now, s.p.ExportChanges(s.now, true)))
	s.hold(replica, false)
	s.mayLose += 0.01 // an export rounds up to the microsecond
}

func (s *settleRun) restart() {
	s.hold(s.importOf(s.p.Snapshot(s.now, false)), true)
	s.mayLose += 0.01
}

// failOver costs a token bucket at most its refill during the longest job.
func (s *settleRun) failOver() {
	s.hold(s.importOf(s.p.ExportAll(s.now, false)), true)
	s.mayLose += s.ideal.refill(s.duration)
}

// stall is failOver from a holder that returns a newer copy later. The merge must apply the settlements since
// then again, and counts as the end of those jobs.
func (s *settleRun) stall() {
	old := s.p
	s.failOver()
	s.p.table.ExpectMerges(true)
	allowed(s.t, old, s.now, 1, scoped(s.req.Limit, "another key"))
	apart := s.upTo(s.duration)
	s.schedule(s.now+apart, func() {
		// Both holders refill the old generation. If refunds have emptied it here, this one has refilled other tokens.
		if e := s.oldTokens(); e == nil || s.now >= e.Expiry() {
			s.mayGain = s.ideal.refill(apart)
		}
		s.p.Merge(prepare(s.t, s.p, s.now, returnOf(old, s.now)))
		s.mayLose += s.ideal.refill(s.duration + apart)
	})
}

// oldTokens returns the entry of a token bucket in the generation before a failover, or nil.
func (s *settleRun) oldTokens() *entry {
	if len(s.p.others) == 0 {
		return nil
	}
	return s.p.others[0].find(s.req.ID, counter.TokenFamily)
}

var settleLimits = []string{
	"60000/1m", "60000/1m fixed_window", "60000/1m first_hit_window",
	"60000/1m token_bucket", "7001/1m token_bucket burst=90000", "600000/1m token_bucket burst=40000",
}

var settleTraffic = []jobTraffic{
	{jobs: 150, gap: 2 * second / 5, duration: 3 * second, estimate: 8000},
	{jobs: 150, gap: second / 10, duration: 2 * second, estimate: 2000},
	{jobs: 100, gap: 2 * second, duration: 40 * second, estimate: 4000},
	{jobs: 100, gap: 4 * second, duration: 5 * second, estimate: 5000},
}

// eachSettleRun runs all limits and shapes of traffic, as plan has changed them.
func eachSettleRun(t *testing.T, plan func(s *settleRun)) {
	for _, text := range settleLimits {
		t.Run(text, func(t *testing.T) {
			for seed := range seeds(200) {
				s := newSettleRun(t, mustParse(t, text), seed, settleTraffic[seed%len(settleTraffic)])
				plan(s)
				s.run()
			}
		})
	}
}

func TestOverlappingSettlementsLoseNothing(t *testing.T) {
	eachSettleRun(t, func(*settleRun) {})
}

func TestOverlappingSettlementsLoseNothingInPlannedChanges(t *testing.T) {
	eachSettleRun(t, func(s *settleRun) {
		for range 4 {
			s.schedule(noon+s.upTo(s.length()), s.handOff)
			s.schedule(noon+s.upTo(s.length()), s.restart)
		}
	})
}

func TestOverlappingSettlementsInAFailover(t *testing.T) {
	eachSettleRun(t, func(s *settleRun) { s.schedule(noon+s.upTo(s.length()), s.failOver) })
}

func TestOverlappingSettlementsInAMerge(t *testing.T) {
	eachSettleRun(t, func(s *settleRun) { s.schedule(noon+s.upTo(s.length()), s.stall) })
}

// A token bucket cannot know that receipts will be refunded until the first one is. This caller has shown it.
func TestOverlappingRefundsLoseNothing(t *testing.T) {
	eachSettleRun(t, func(s *settleRun) {
		s.receipts = true
		first := allowed(s.t, s.p, noon-10*minute, 20000, s.req)
		allowed(s.t, s.p, noon-10*minute+second, 1, s.req)
		refund(s.t, s.p, noon-10*minute+second, 20000, first.Receipt, s.req)
		s.schedule(noon+s.upTo(s.length()), s.handOff)
		s.schedule(noon+s.upTo(s.length()), s.restart)
	})
}

// With hundreds of open jobs, a token bucket may lose a thirty-second of its burst, however many have run.
func TestACrowdOfOverlappingSettlementsLosesLittle(t *testing.T) {
	for seed := range seeds(16) {
		for _, jobs := range variants(0, 3000, 12000) {
			t.Run(fmt.Sprint(jobs, " jobs"), func(t *testing.T) {
				traffic := jobTraffic{jobs: jobs, gap: second / 50, duration: 20 * second, estimate: 50}
				s := newSettleRun(t, mustParse(t, "60000/1m token_bucket"), seed, traffic)
				s.mayLose = 60000 / 32
				s.run()
			})
		}
	}
}

// A job starts every 0.2 s and reserves 4,000 tokens. It settles at 100 after 1.6 s, which is half the rate.
func TestATokenBucketServesACallerAtHalfItsRate(t *testing.T) {
	limit := mustParse(t, "60000/1m token_bucket")
	if denials, left := runHalfTheRate(t, scoped(limit, "k"), nil); denials != 0 || left != 60000 {
		t.Errorf("%d jobs were denied and %d tokens remain, want 0 and 60000", denials, left)
	}
}

// The other tenant uses its whole share, which leaves this one the rate of the test above.
func TestAFairTokenBucketServesATenantAtHalfItsShare(t *testing.T) {
	limit := mustParse(t, "120000/1m token_bucket")
	other := func(p *Partition, now bucket.Instant) { take(t, p, now, 300, tenantRequest(limit, 2, 1)) }
	if denials, _ := runHalfTheRate(t, tenantRequest(limit, 1, 1), other); denials != 0 {
		t.Errorf("%d jobs were denied, want 0", denials)
	}
}

func runHalfTheRate(t *testing.T, req LimitRequest, beside func(*Partition, bucket.Instant)) (denials int, remaining uint32) {
	const jobs, overlap = 600, 8
	p := openPartition(10000)
	var last bucket.Outcome
	for i := range jobs + overlap {
		now := noon + bucket.Instant(i)*second/5
		if beside != nil {
			beside(p, now)
		}
		if i >= overlap {
			last = do(t, p, now, Job{bucket.Settle, jobNumber(i - overlap)}, 100, req)
		}
		if i < jobs && !do(t, p, now, Job{bucket.Reserve, jobNumber(i)}, 4000, req).Allowed {
			denials++
		}
	}
	return denials, last.Remaining
}
