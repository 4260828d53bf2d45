package table

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Spend 10 tokens, wait until 9 are refilled, and spend 5. Without the 10, the bucket would have
// been full when the 5 were spent, so only one is refunded.
func TestRefundWithoutRefilledTokens(t *testing.T) {
	p, w := openPartition(10), request(withAlgorithm(sliding(60, time.Minute), bucket.TokenBucket, 60), "k")
	r := allowed(t, p, noon, 10, w).Receipt
	allowed(t, p, noon+9*second, 5, w)
	if out := refund(t, p, noon+9*second, 10, r, w); out.Current != 5 {
		t.Errorf("Refund() = %+v, want Current 5", out)
	}
	if out := take(t, p, noon+14*second-1, 0, w); out.Current != 1 {
		t.Errorf("peek just before the bucket is full = %+v, want Current 1", out)
	}
}

// All tokens come back if they are refunded at once, or later with nothing spent meanwhile.
func TestRefundOfAllTokens(t *testing.T) {
	w := request(withAlgorithm(sliding(60, time.Minute), bucket.TokenBucket, 600), "k")
	p := openPartition(10)
	allowed(t, p, noon, 10, w)
	r := allowed(t, p, noon, 10, w).Receipt
	if out := refund(t, p, noon+9*second, 10, r, w); out.Current != 1 {
		t.Errorf("Refund() with nothing spent meanwhile = %+v, want Current 1", out)
	}
	p = openPartition(10)
	allowed(t, p, noon, 300, w)
	for i := range bucket.Instant(50) {
		now := noon + i*second/10
		before := take(t, p, now, 0, w).Current
		r := allowed(t, p, now, 100, w).Receipt
		if out := refund(t, p, now, 100, r, w); out.Current != before {
			t.Fatalf("immediate Refund() = %+v, want Current %d", out, before)
		}
	}
	// Also if many tokens are missing anyway, whatever was spent meanwhile.
	p = openPartition(10)
	allowed(t, p, noon, 400, w)
	r = allowed(t, p, noon+second, 20, w).Receipt
	for i := range bucket.Instant(100) {
		allowed(t, p, noon+second+(i+1)*second/10, 1, w)
	}
	if out := refund(t, p, noon+11*second, 20, r, w); out.Current != 400+100-11 {
		t.Errorf("Refund() to an empty bucket = %+v, want Current 489", out)
	}
}

// After refunds by receipt, at least as many tokens are missing as if the refunded ones had never
// been spent. If the bucket was never nearly full, it is exactly as many.
func TestTokenRefundsAgainstModel(t *testing.T) {
	whole := 0
	for seed := range uint64(randomRuns(6000)) {
		r := rand.New(rand.NewPCG(seed, 10))
		l := sliding(1+r.Uint32N([]uint32{5, 100, 5000}[r.IntN(3)]), time.Duration(100+r.IntN(10000))*time.Millisecond)
		l = withAlgorithm(l, bucket.TokenBucket, l.Count+r.Uint32N(l.Count+1))
		p, w := openPartition(10), request(l, "k")
		d := newModel(l, 0).(*modelToken)
		now := noon
		var taken []takenHits
		for range 80 {
			now += bucket.Instant(r.Int64N(int64(l.Window.Micros()) / []int64{1, 20, 300}[r.IntN(3)]))
			if r.IntN(3) > 0 || len(taken) == 0 {
				n := 1 + r.Uint32N(l.Burst/[]uint32{1, 3, 10}[r.IntN(3)]+1)
				if out := take(t, p, now, n, w); out.Allowed {
					d.spend(now, l, uint64(n))
					taken = append(taken, takenHits{r: out.Receipt, hits: n, when: now})
				}
			} else {
				i := r.IntN(len(taken))
				k := taken[i]
				taken = append(taken[:i], taken[i+1:]...)
				refund(t, p, now, k.hits, k.r, w)
				d.refund(now, k.when, k.when, l, uint64(k.hits))
			}
			out := take(t, p, now, 0, w)
			minUsed, maxUsed := d.used(now, l)
			if out.Current < minUsed || out.Current > maxUsed {
				t.Fatalf("seed %d: Current = %d, want %d to %d", seed, out.Current, minUsed, maxUsed)
			}
			if d.apart && out.Current == minUsed && minUsed < maxUsed {
				whole++
			}
		}
	}
	if whole < 1000 {
		t.Errorf("%d refunds were complete, want at least 1000", whole)
	}
}
