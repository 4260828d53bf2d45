package table

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A planned change must change the result of no end. So the same history runs on a partition that stays
// where it is, and on one that is handed off and restarted. Unlike in merge_property_test.go, hits
// expire and tokens refill.

// A movedPair has the partition that stays, and the one that moves.
type movedPair struct {
	t   *testing.T
	r   *rand.Rand
	now bucket.Instant
	req LimitRequest
	p   [2]*Partition
	log []string

	receipts     [][2]bucket.Receipt // each of two hits
	reservations []bucket.Instant    // each of two hits; the instant is also the job
	// spent has the final hits of each instant, which are negative for a refund without a receipt.
	spent map[bucket.Instant]int64
}

func (m *movedPair) logf(format string, args ...any) {
	m.log = append(m.log, fmt.Sprintf("%7.3fs ", float64(m.now-noon)/1e6)+fmt.Sprintf(format, args...))
}

// move hands the second partition off or restarts it. The transfer takes a moment, by which every
// instant in it is later afterward.
func (m *movedPair) move() {
	restarts := m.r.IntN(2) == 0
	m.p[1] = moved(m.t, m.p[1], m.now, m.transit(), restarts)
	m.logf("move, restart: %v", restarts)
}

// moved returns the partition after a handoff or a restart. shift is the time in transit, plus how far the
// next holder's clock is ahead.
func moved(t *testing.T, p *Partition, now, shift bucket.Instant, restarts bool) *Partition {
	t.Helper()
	epoch, _ := p.State()
	p.SetState(Frozen, epoch)
	q := openPartition(1000)
	q.table.ObservePeerClock(now, now+shift)
	q.Replace(prepare(t, q, now+shift, p.Snapshot(now, true)))
	q.SetState(Open, epoch+1)
	if restarts {
		q.SetGeneration(GenerationName{epoch + 1, epoch + 1})
	}
	return q
}

func (m *movedPair) transit() bucket.Instant { return bucket.Instant(1 + m.r.IntN(2000)) }

func (m *movedPair) do(job Job, hits int64) (receipts [2]bucket.Receipt) {
	m.logf("%v %d of %x", job.Op, hits, job.ID)
	for i, p := range m.p {
		receipts[i] = do(m.t, p, m.now, job, hits, m.req).Receipt
	}
	return receipts
}

func (m *movedPair) step() {
	fits := take(m.t, m.p[0], m.now, 0, m.req).Remaining >= 5
	job := jobNumber(int(m.now))
	switch op := m.r.IntN(16); {
	case op < 3 && fits:
		m.receipts = append(m.receipts, m.do(Job{Op: bucket.Charge}, 2))
		m.spent[m.now] = 2
	case op < 6 && fits:
		m.reservations = append(m.reservations, m.now)
		m.do(Job{bucket.Reserve, job}, 2)
		m.spent[m.now] = 2
	case op < 9 && len(m.reservations) > 0 && fits:
		at, cost := pick(m.r, &m.reservations), m.r.Int64N(4)
		m.do(Job{bucket.Settle, jobNumber(int(at))}, cost)
		m.spent[at], m.spent[m.now] = min(cost, m.spent[at]), max(cost-2, 0)
	case op < 11 && len(m.receipts) > 0:
		for i, r := range pick(m.r, &m.receipts) {
			m.logf("refund with the receipt of %.3fs", float64(SpentAt(r)-noon)/1e6)
			refund(m.t, m.p[i], m.now, 2, r, m.req)
			delete(m.spent, SpentAt(r))
		}
	case op == 11 && (m.req.Limit.Algorithm != bucket.TokenBucket || len(m.reservations) == 0): // or missingTokens would be too strict
		m.do(Job{bucket.Once, job}, -1)
		m.spent[m.now] = -1
		m.receipts = nil // their hits may be gone
	case op == 12 && m.r.IntN(3) == 0:
		m.logf("reset")
		for _, p := range m.p {
			refund(m.t, p, m.now, bucket.MaxHits, 0, m.req)
		}
		m.receipts = nil
		clear(m.spent)
	case op > 12:
		m.move()
	}
}

// missingTokens returns what a token bucket lacks that has seen only the final hits.
func (m *movedPair) missingTokens() (missing float64) {
	last := noon
	for _, at := range append(slices.Sorted(maps.Keys(m.spent)), m.now) {
		missing = max(missing-float64(at-last)/float64(m.req.Limit.Window.Micros()), 0)
		missing, last = max(missing+float64(m.spent[at]), 0), at
	}
	return missing
}

// agrees compares the two counts. A token bucket refunds what it can show to be missing still, and it
// can show a little more or less after a move. But it must never refund too much.
func (m *movedPair) agrees(stayed, moved uint64) bool {
	if m.req.Limit.Algorithm == bucket.TokenBucket {
		return m.missingTokens() <= float64(moved)+1e-6 && moved <= stayed+1
	}
	return moved == stayed
}

func TestPlannedChangesChangeNoEnd(t *testing.T) {
	t.Run("7 s apart", func(t *testing.T) { compareMoved(t, 7*second, 1000) })
	t.Run("0.7 s apart", func(t *testing.T) { compareMoved(t, 7*second/10, 1000) })
}

func compareMoved(t *testing.T, step bucket.Instant, runs int) {
	// All operations are a multiple of a step apart, so none is within a slot of the end of a window.
	window := time.Duration(step*21/2) * time.Microsecond
	for _, l := range []bucket.Limit{
		sliding(10, window),
		sliding(200, window),
		withAlgorithm(sliding(200, time.Duration(step*60/7)*time.Microsecond), bucket.FixedWindow, 0),
		withAlgorithm(sliding(200, window), bucket.FirstHitWindow, 0),
		withAlgorithm(sliding(1, window), bucket.TokenBucket, 12),
	} {
		t.Run(l.String(), func(t *testing.T) {
			for seed := range seeds(runs) {
				m := &movedPair{t: t, r: rand.New(rand.NewPCG(uint64(seed), 5)), now: noon + step/10, req: scoped(l, "k")}
				m.spent = map[bucket.Instant]int64{}
				m.p = [2]*Partition{openPartition(1000), openPartition(1000)}
				m.p[1].SetGeneration(GenerationName{1, 1})
				for range 40 {
					m.step()
					m.now += step
					stayed, moved := take(t, m.p[0], m.now, 0, m.req).Current, take(t, m.p[1], m.now, 0, m.req).Current
					if !m.agrees(stayed, moved) {
						t.Fatalf("seed %d:\n%s\n%d hits count, want %d as without the moves", seed, strings.Join(m.log, "\n"), moved, stayed)
					}
				}
			}
		})
	}
}

// A receipt of another holder refunds its hits until the moment at which they expire, and no others after.
func TestReceiptAfterAMoveAtTheEndOfItsWindow(t *testing.T) {
	for _, l := range []bucket.Limit{sliding(10, time.Minute), sliding(200, time.Minute), withAlgorithm(sliding(10, time.Minute), bucket.FixedWindow, 0)} {
		for _, after := range []bucket.Instant{minute - second/10, minute + 2*second} {
			p, q, req := openPartition(10), openPartition(10), scoped(l, "k")
			r := allowed(t, p, noon, 4, req).Receipt
			q.Replace(prepare(t, q, noon+second, p.Snapshot(noon+second, true)))
			q.SetState(Open, 2)
			allowed(t, q, noon+after, 1, req)
			if got := refund(t, q, noon+after, 4, r, req).Current; got != 1 {
				t.Errorf("%v: %d hits count after a refund %d µs later, want 1", l, got, after)
			}
		}
	}
}

// The shifts of a move between clocks that agree, and to a clock that is ahead or behind.
var shifts = []bucket.Instant{0, 300, 20_000, -20_000}

func eachMove(t *testing.T, test func(t *testing.T, move func(p *Partition, now bucket.Instant) *Partition)) {
	for _, shift := range shifts {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprintf("shift %d, restart %v", shift, restarts), func(t *testing.T) {
				test(t, func(p *Partition, now bucket.Instant) *Partition { return moved(t, p, now, shift, restarts) })
			})
		}
	}
}

// The hits are 100 ms apart. The time until the limit resets tells which one is left.
func TestAnEndAfterAMoveRemovesItsOwnHit(t *testing.T) {
	eachMove(t, func(t *testing.T, move func(*Partition, bucket.Instant) *Partition) {
		for _, op := range []bucket.Op{bucket.Ask, bucket.Once, bucket.Reserve} {
			for ended := range 2 {
				p, req, job := openPartition(100), scoped(sliding(2, time.Minute), "k"), Job{Op: op}
				var r bucket.Receipt
				for i := range 2 {
					at := noon + bucket.Instant(i)*second/10
					if i != ended || op == bucket.Ask {
						if out := allowed(t, p, at, 1, req); i == ended {
							r = out.Receipt
						}
						continue
					}
					job.ID = jobNumber(1)
					do(t, p, at, job, 1, req)
				}
				p = move(p, noon+second)
				var out bucket.Outcome
				switch op {
				case bucket.Ask:
					out = refund(t, p, noon+2*second, 1, r, req)
				case bucket.Once:
					out = do(t, p, noon+2*second, Job{bucket.Undo, job.ID}, 1, req)
				default:
					out = do(t, p, noon+2*second, Job{bucket.Settle, job.ID}, 0, req)
				}
				want := 58*time.Second + time.Duration(1-ended)*100*time.Millisecond
				if out.Current != 1 || (out.Reset-want).Abs() > 25*time.Millisecond {
					t.Errorf("%v: the end of hit %d leaves %d hits for %v, want 1 for %v", op, ended, out.Current, out.Reset, want)
				}
			}
		}
	})
}

func TestAReceiptAfterAMoveNamesItsFirstHitWindow(t *testing.T) {
	eachMove(t, func(t *testing.T, move func(*Partition, bucket.Instant) *Partition) {
		p, req := openPartition(100), scoped(withAlgorithm(sliding(10, time.Minute), bucket.FirstHitWindow, 0), "k")
		allowed(t, p, noon, 1, req)
		expired := allowed(t, p, noon+minute-second/10, 4, req).Receipt
		first := allowed(t, p, noon+minute, 2, req).Receipt
		p = move(p, noon+minute+second)
		allowed(t, p, noon+minute+2*second, 5, req)
		p = move(p, noon+minute+3*second)
		if got := refund(t, p, noon+minute+4*second, 4, expired, req).Current; got != 7 {
			t.Errorf("%d hits count after a refund for the previous window, want 7", got)
		}
		if got := refund(t, p, noon+minute+4*second, 2, first, req).Current; got != 5 {
			t.Errorf("%d hits count after a refund of the first hits, want 5", got)
		}
	})
}

// The bucket refills 100 tokens a second, and has been nearly full until the reservation.
func TestASettlementAfterAMoveRefundsAllMissingTokens(t *testing.T) {
	eachMove(t, func(t *testing.T, move func(*Partition, bucket.Instant) *Partition) {
		p, req := openPartition(100), scoped(withAlgorithm(sliding(1000, 10*time.Second), bucket.TokenBucket, 1000), "k")
		do(t, p, noon, Job{bucket.Reserve, 1}, 500, req)
		allowed(t, p, noon+second/2, 400, req)
		p = move(p, noon+second)
		if got := do(t, p, noon+2*second, Job{bucket.Settle, 1}, 0, req).Current; got < 248 || got > 256 {
			t.Errorf("%d tokens are missing, want 250", got)
		}
	})
}

// Checks of two values are made, undone and settled in any order, with and without jobs.
func TestPlannedChangesChangeNoDistinctValue(t *testing.T) {
	type check struct {
		req      LimitRequest
		job      Job
		at       bucket.Instant
		receipts [2]bucket.Receipt
	}
	for seed := range seeds(2000) {
		m := &movedPair{t: t, r: rand.New(rand.NewPCG(uint64(seed), 9)), now: noon, req: scoped(mustParse(t, "5/21s distinct"), "k")}
		m.p = [2]*Partition{openPartition(1000), openPartition(1000)}
		m.p[1].SetGeneration(GenerationName{1, 1})
		var open []check
		for step := range 28 { // less than the minute of a rollback
			switch op := m.r.IntN(8); {
			case op < 3:
				m.req.Value = 1 + m.r.Uint32N(2)
				c := check{req: m.req, job: Job{Op: bucket.Charge}, at: m.now}
				if op > 0 {
					c.job = Job{[]bucket.Op{bucket.Once, bucket.Reserve}[op-1], jobNumber(1 + step)}
				}
				m.logf("value %d", m.req.Value)
				c.receipts = m.do(c.job, 1)
				open = append(open, c)
			case op < 6 && len(open) > 0:
				c := pick(m.r, &open)
				m.req = c.req
				switch c.job.Op {
				case bucket.Reserve:
					m.do(Job{bucket.Settle, c.job.ID}, m.r.Int64N(4)/3)
				case bucket.Once:
					m.do(Job{bucket.Undo, c.job.ID}, 1)
				default:
					m.logf("refund the check of %.3fs", float64(c.at-noon)/1e6)
					refund(t, m.p[0], m.now, 1, c.receipts[0], m.req)
					refund(t, m.p[1], m.now, 1, c.receipts[1], m.req)
				}
			case op >= 6:
				m.move()
			}
			m.now, m.req.Value = m.now+2*second, 0
			stayed, moved := take(t, m.p[0], m.now, 0, m.req), take(t, m.p[1], m.now, 0, m.req)
			if stayed.Current != moved.Current || (stayed.Reset-moved.Reset).Abs() > 100*time.Millisecond {
				t.Fatalf("seed %d:\n%s\n%d values count for %v, want %d for %v as without the moves",
					seed, strings.Join(m.log, "\n"), moved.Current, moved.Reset, stayed.Current, stayed.Reset)
			}
		}
	}
}

// A node without peers restarts at each deploy, and compacts its oldest generations each time.
func TestRestartsExtendNoHitByASlot(t *testing.T) {
	p, req := openPartition(100), scoped(sliding(200, 39*time.Hour), "k")
	p.SetGeneration(GenerationName{1, 1})
	for i := range bucket.Instant(12) {
		allowed(t, p, noon+i*hour, 1, req)
		p = moved(t, p, noon+i*hour+minute, 300, true)
	}
	if got := take(t, p, noon+40*hour+hour/2, 0, req).Current; got > 11 {
		t.Errorf("%d hits count 1.5 slots after the window of the first, want at most 11", got)
	}
}
