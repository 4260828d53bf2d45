package table

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A reset removes everything that was spent, for every unit, in every generation and on the replica.
func TestResetRemovesAll(t *testing.T) {
	for _, text := range []string{"6/1h", "60/1h", "6/1h fixed_window", "6/1h first_hit_window", "6/1h token_bucket", "6/1h requests", "6/1h token_bucket requests", "6/1h distinct"} {
		for claims := range uint64(3) {
			p := openPartition(100)
			replica := openPartition(100)
			w := scoped(mustParse(t, text), "k")
			replica.SetState(Closed, 0)
			for i := range uint32(6) {
				allowed(t, p, noon, 1, withValue(w, i+1))
				if i%3 == 2 && uint64(i/3) < claims {
					p.SetGeneration(GenerationName{Epoch: uint64(i)})
				}
			}
			replica.Replace(prepare(t, replica, noon, p.ExportAll(noon, false)))
			if out := refund(t, p, noon+second, bucket.MaxHits, 0, w); out.Current != 0 {
				t.Errorf("%s, %d claims: Current after a reset = %d, want 0", text, claims, out.Current)
			}
			allowed(t, p, noon+second, 1, withValue(w, 7))
			replica.Apply(prepare(t, replica, noon+second, p.ExportChanges(noon+second, false)))
			replica.SetState(Open, 2)
			if out := take(t, replica, noon+second, 0, w); out.Current != 1 {
				t.Errorf("%s, %d claims: the replica counts %d, want the one hit since the reset", text, claims, out.Current)
			}
			p.table.Expire(noon+3*hour, 1)
			if p.Len() != 0 {
				t.Errorf("%s, %d claims: Len() after the expiry = %d, want 0", text, claims, p.Len())
			}
		}
	}
}

func TestARefundOfHitsThatWereResetTakesNoLaterOnes(t *testing.T) {
	for _, text := range []string{"9/1h", "60/1h", "9/1d fixed_window", "9/1h first_hit_window", "9/30d token_bucket", "9/1h distinct"} {
		for _, moves := range []bool{false, true} {
			p, w := openPartition(100), withValue(scoped(mustParse(t, text), "k"), 1)
			before := allowed(t, p, noon, 1, w).Receipt
			do(t, p, noon, Job{bucket.Once, jobNumber(1)}, 1, w)
			refund(t, p, noon+second, bucket.MaxHits, 0, w)
			after := allowed(t, p, noon+second+1000, 1, w).Receipt
			if next := openPartition(100); moves {
				next.Replace(prepare(t, next, noon+2*second+5000, returnOf(p, noon+2*second)))
				next.SetState(Open, 3)
				p = next
			}
			refund(t, p, noon+3*second, 1, before, w)
			do(t, p, noon+3*second, Job{bucket.Undo, jobNumber(1)}, 1, w)
			other := withValue(w, 2) // a check does not count its own value
			if out := take(t, p, noon+3*second, 0, other); out.Current != 1 {
				t.Errorf("%s, moved %v: Current = %d, want the one hit since the reset", text, moves, out.Current)
			}
			refund(t, p, noon+3*second, 1, after, w)
			if out := take(t, p, noon+3*second, 0, other); out.Current != 0 {
				t.Errorf("%s, moved %v: Current = %d after the later hit was refunded too, want 0", text, moves, out.Current)
			}
		}
	}
}

// A request may cost MaxHits. If another rule denies it, the hits are refunded with a receipt,
// which is not a reset.
func TestLargestRefundWithAReceiptIsNoReset(t *testing.T) {
	p, w := openPartition(100), scoped(mustParse(t, "5/1h distinct"), "k")
	for i := range uint32(4) {
		allowed(t, p, noon, 1, withValue(w, i+1))
	}
	r := allowed(t, p, noon+second, bucket.MaxHits, withValue(w, 5)).Receipt
	if out := refund(t, p, noon+second, bucket.MaxHits, r, withValue(w, 5)); out.Current != 4 {
		t.Errorf("%d values count, want the four of other requests", out.Current)
	}
}

// A refund with a job ID acts like one without, and is idempotent.
func TestRefundWithAnID(t *testing.T) {
	p, values := openPartition(100), scoped(mustParse(t, "5/1h distinct"), "k")
	allowed(t, p, noon, 1, withValue(values, 1))
	do(t, p, noon, Job{bucket.Once, jobNumber(1)}, -1, withValue(values, 1))
	if out := take(t, p, noon, 0, values); out.Current != 0 {
		t.Errorf("Current = %d after the only value was refunded, want 0", out.Current)
	}
	w := scoped(mustParse(t, "1/1m lockout=1h"), "k")
	allowed(t, p, noon, 1, w)
	denied(t, p, noon, 1, w)
	do(t, p, noon, Job{bucket.Once, jobNumber(2)}, -bucket.MaxHits, w)
	allowed(t, p, noon, 1, w)
	do(t, p, noon, Job{bucket.Once, jobNumber(2)}, -bucket.MaxHits, w)
	if out := denied(t, p, noon, 1, w); out.Retry != time.Hour {
		t.Errorf("Take() after a repeated reset = %+v, want Retry 1h", out)
	}
}

// A key that is still over its limit after any kind of refund is not evicted.
func TestRefundKeepsADenyingEntry(t *testing.T) {
	w := scoped(sliding(100, time.Hour), "debtor")
	for name, refundReserved := range map[string]func(p *Partition){
		"refund":       func(p *Partition) { refund(t, p, noon, 5, 0, w) },
		"refund, once": func(p *Partition) { do(t, p, noon, Job{bucket.Once, jobNumber(2)}, -5, w) },
		"settle":       func(p *Partition) { do(t, p, noon, Job{bucket.Settle, jobNumber(1)}, 5, w) },
		"undo":         func(p *Partition) { do(t, p, noon, Job{bucket.Undo, jobNumber(1)}, 10, w) },
	} {
		for _, claimed := range []bool{false, true} {
			p := openPartition(10)
			do(t, p, noon, Job{bucket.Reserve, jobNumber(1)}, 10, w)
			do(t, p, noon, Job{Op: bucket.Charge}, 200, w)
			if claimed {
				p.SetGeneration(GenerationName{Epoch: 2})
			}
			denied(t, p, noon, 1, w)
			refundReserved(p)
			for i := range 50 {
				take(t, p, noon+second, 1, request(sliding(5, 2*time.Hour), strconv.Itoa(i)))
			}
			if out := take(t, p, noon+second, 1, w); out.Allowed {
				t.Errorf("%s, claimed %v: Take() after a flood of keys = %+v, want a denial", name, claimed, out)
			}
		}
	}
}

// After a claim, a token bucket has an entry in two generations. A refund does not count as a
// spend, so the next refund returns as much.
func TestSecondRefundOfTokensAfterAClaim(t *testing.T) {
	p, w := openPartition(10), request(withAlgorithm(sliding(60, time.Minute), bucket.TokenBucket, 1000), "k")
	allowed(t, p, noon, 100, w)
	p.SetGeneration(GenerationName{Epoch: 2})
	r := allowed(t, p, noon, 100, w).Receipt
	for _, want := range []uint64{140, 110} { // 30 have refilled
		if out := refund(t, p, noon+30*second, 30, r, w); out.Current != want {
			t.Errorf("%d tokens are missing, want %d", out.Current, want)
		}
	}
}

// refundOnce refunds the hits of a receipt under a job ID.
func refundOnce(t *testing.T, p *Partition, now bucket.Instant, job bucket.JobID, hits int64, r bucket.Receipt, req LimitRequest) (out bucket.Outcome) {
	t.Helper()
	if err := p.DoCheck(now, []LimitRequest{req}, Job{bucket.Once, job}, CheckID{}, -hits, r, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestARefundWithAReceiptAndAnIDAppliesOnce(t *testing.T) {
	for _, limit := range endLimits {
		s, req := newSides(t), scoped(limit, "k")
		allowed(t, s.old, s.now, 20, req)
		r := allowed(t, s.old, s.now, 5, req).Receipt
		s.cut()
		for i, p := range []*Partition{s.old, s.old, s.claimer} {
			if out := refundOnce(t, p, s.now, 1, 5, r, req); out.Current != 20 || out.Repeat != (i == 1) {
				t.Errorf("%v: attempt %d got %+v, want Current 20", limit, i, out)
			}
		}
		s.wantUsed(req, 20)
	}
}

func TestARefundWithAnIDAndAnExpiredReceiptTakesNoOtherHits(t *testing.T) {
	for _, text := range settleLimits {
		p, req := openPartition(100), scoped(mustParse(t, text), "k")
		r := allowed(t, p, noon, 5, req).Receipt
		allowed(t, p, noon+hour, 20, req)
		if got := refundOnce(t, p, noon+hour, 1, 5, r, req).Current; got != 20 {
			t.Errorf("%s: %d hits count, want 20", text, got)
		}
	}
}
