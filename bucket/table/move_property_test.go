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
	t     *testing.T
	r     *rand.Rand
	now   bucket.Instant
	req   LimitRequest
	p     [2]*Partition
	epoch uint64
	log   []string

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
	m.epoch++
	q := openPartition(1000)
	q.Replace(prepare(m.t, q, m.now+m.transit(), m.p[1].Snapshot(m.now, true)))
	q.SetState(Open, m.epoch)
	restarts := m.r.IntN(2) == 0
	if restarts {
		q.SetGeneration(GenerationName{m.epoch, m.epoch})
	}
	m.p[1] = q
	m.logf("move, restart: %v", restarts)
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
	// All operations are a multiple of 7 s apart, so none is within a slot of the end of a window.
	const step, window = 7 * second, 73500 * time.Millisecond
	for _, l := range []bucket.Limit{
		sliding(10, window),
		sliding(200, window),
		withAlgorithm(sliding(200, time.Minute), bucket.FixedWindow, 0),
		withAlgorithm(sliding(200, window), bucket.FirstHitWindow, 0),
		withAlgorithm(sliding(1, window), bucket.TokenBucket, 12),
	} {
		t.Run(l.String(), func(t *testing.T) {
			for seed := range seeds(2000) {
				m := &movedPair{t: t, r: rand.New(rand.NewPCG(uint64(seed), 5)), now: noon + second/10, req: scoped(l, "k"), epoch: 1}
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
