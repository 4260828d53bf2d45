package table

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

const term = 150 * time.Millisecond

func returnLease(t testing.TB, p *Partition, now bucket.Instant, hits uint32, r bucket.Receipt, reqs ...LimitRequest) {
	t.Helper()
	var out bucket.Outcome
	if err := p.ReturnLease(now, reqs, hits, r, &out); err != nil {
		t.Fatal(err)
	}
}

// A check that is denied because of leased hits is told to come back when they are back, and passes
// then. That holds for every algorithm, for one hit and for many, and for every way to decide a
// check.
func TestDeniedCallersWaitForLoans(t *testing.T) {
	hourly := sliding(1000, time.Hour)
	for name, l := range map[string]bucket.Limit{
		"sliding": hourly, "large slots": sliding(100_000, time.Hour), "fixed": withAlgorithm(hourly, bucket.FixedWindow, 0),
		"month": {Count: 1000, Window: bucket.Month, Algorithm: bucket.FixedWindow}, "token": withAlgorithm(hourly, bucket.TokenBucket, 1000), "burst": withAlgorithm(hourly, bucket.TokenBucket, 3000),
	} {
		for _, cost := range []uint32{1, 70} {
			p, w := openPartition(10), request(l, "k")
			now := noon + 7*minute
			allowed(t, p, now, l.Most()-100, w)
			got, end, loan := lease(t, p, now, 100, term, w)
			now += 20_000
			// a token bucket leases one hit less
			if left := l.Most() - uint32(take(t, p, now, 0, w).Current); left > 0 {
				allowed(t, p, now, left, w)
			}
			for _, out := range []bucket.Outcome{
				denied(t, p, now, cost, w),
				func() (no bucket.Outcome) {
					p.TakeUpTo(now, []LimitRequest{w}, cost, 3, &bucket.Outcome{}, &no)
					return no
				}(),
			} {
				if most := end + leaseReturn - now; out.Retry <= 0 || out.Retry > time.Duration(most)*time.Microsecond || out.Reset > out.Retry {
					t.Errorf("%s, %d hits: come back in %v, and more is left in %v; the loan is back in %d µs", name, cost, out.Retry, out.Reset, most)
				}
				comeback := now.Add(out.Retry)
				q := clone(p)
				returnLease(t, q, end, got, loan.Receipt, w)
				allowed(t, q, comeback, cost, w)
			}
			// If all hits were handed out, nothing comes back, and the wait is that of the window.
			if out := denied(t, p, end+leaseGracePeriod, cost, w); out.Retry < time.Second {
				t.Errorf("%s, %d hits: the loan is over, and still: come back in %v", name, cost, out.Retry)
			}
		}
	}
}

// Of several limits that deny, the one with the longest wait decides. A lease only shortens the wait
// of its own limit.
func TestLoansAndSeveralLimits(t *testing.T) {
	p := openPartition(10)
	hourly, daily := request(sliding(1000, time.Hour), "k"), request(sliding(2000, 24*time.Hour), "k")
	allowed(t, p, noon, 900, hourly, daily)
	_, end, _ := lease(t, p, noon, 100, term, hourly, daily)
	back := time.Duration(end+leaseReturn-noon) * time.Microsecond
	out := bucket.Outcome{Each: make([]bucket.State, 2)}
	if err := p.Take(noon, []LimitRequest{hourly, daily}, 1, &out); err != nil || out.Allowed || out.By != 0 || out.Retry != back || out.Each[0].Retry != back {
		t.Errorf("%+v, want a wait of %v", out, back)
	}
	allowed(t, p, noon, 1000, daily)
	if out := denied(t, p, noon, 1, hourly, daily); out.Retry != back {
		t.Errorf("both may come back: %+v, want a wait of %v", out, back)
	}
	p = openPartition(10)
	allowed(t, p, noon, 900, hourly)
	lease(t, p, noon, 100, term, hourly)
	allowed(t, p, noon, 2000, daily)
	if out := denied(t, p, noon, 1, hourly, daily); out.By != 1 || out.Retry < 20*time.Hour {
		t.Errorf("one lent nothing: %+v", out)
	}
}

// Hits that leave the window and hits that come back count together.
func TestLoansAndHitsThatLeave(t *testing.T) {
	p, w := openPartition(10), request(sliding(1000, time.Hour), "k")
	allowed(t, p, noon, 300, w)
	allowed(t, p, noon+30*minute, 600, w)
	lease(t, p, noon+50*minute, 100, term, w)
	without := clone(p)
	without.pending = nil
	if a, b := denied(t, p, noon+50*minute, 400, w).Retry, denied(t, without, noon+50*minute, 300, w).Retry; a != b || a > 20*time.Minute {
		t.Errorf("400 hits fit in %v, and 300 without the loan in %v", a, b)
	}
}

// Whoever takes the last hit while others are leased is told when there will be more.
func TestLastHitBesideALoan(t *testing.T) {
	for _, l := range []bucket.Limit{sliding(1000, time.Hour), withAlgorithm(sliding(1000, time.Hour), bucket.FixedWindow, 0)} {
		p, w := openPartition(10), request(l, "k")
		allowed(t, p, noon, 850, w)
		if out := allowed(t, p, noon, 1, w); out.Reset < 20*time.Minute {
			t.Errorf("nothing is lent: %+v", out)
		}
		lease(t, p, noon, 100, term, w)
		if out := allowed(t, p, noon, 1, w); out.Remaining != 48 || out.Reset < 20*time.Minute {
			t.Errorf("some are left: %+v", out)
		}
		if out := allowed(t, p, noon, 48, w); out.Remaining != 0 || out.Reset > 200*time.Millisecond {
			t.Errorf("none are left: %+v", out)
		}
	}
}

// The refund of a hit that was handed out carries the lease's receipt. The lease goes on.
func TestRefundEndsNoLoan(t *testing.T) {
	p, w := openPartition(10), request(sliding(1000, time.Hour), "k")
	allowed(t, p, noon, 900, w)
	_, _, loan := lease(t, p, noon, 100, term, w)
	refund(t, p, noon+1000, 1, loan.Receipt, w)
	allowed(t, p, noon+1000, 1, w)
	if out := denied(t, p, noon+1000, 1, w); out.Retry > time.Second {
		t.Errorf("after a refund: %+v", out)
	}
	returnLease(t, p, noon+2000, 10, loan.Receipt, w)
	allowed(t, p, noon+2000, 10, w)
	if out := denied(t, p, noon+2000, 1, w); out.Retry < 20*time.Minute {
		t.Errorf("the loan is back: %+v", out)
	}
}

// A caller waits a few more times for a lease that is late, not for a whole window, and not every
// moment.
func TestLateLoan(t *testing.T) {
	p, w := openPartition(10), request(sliding(1000, time.Hour), "k")
	allowed(t, p, noon, 900, w)
	_, end, _ := lease(t, p, noon, 100, term, w)
	now, asked := noon, 0
	for ; now < end+leaseGracePeriod; asked++ {
		out := denied(t, p, now, 1, w)
		if out.Retry > 400*time.Millisecond {
			t.Fatalf("%d µs after its end: %+v", now-end, out)
		}
		now = now.Add(out.Retry)
	}
	if asked > 7 {
		t.Errorf("asked %d times", asked)
	}
	if out := denied(t, p, now, 1, w); out.Retry < 20*time.Minute {
		t.Errorf("it does not come back: %+v", out)
	}
}

// While a denied check waits for leased hits, nothing more is leased. Otherwise a member that borrows
// again and again could make it wait for ever.
func TestNothingIsLentWhileACheckWaits(t *testing.T) {
	p := openPartition(10)
	w := request(sliding(1000, time.Hour), "k")
	other := request(sliding(1000, time.Hour), "other")
	allowed(t, p, noon, 300, w)
	got, end, loan := lease(t, p, noon, 50, term, w)
	out := denied(t, p, noon, 700, w)
	if n, _, _ := lease(t, p, noon+1000, 50, term, w); n > 0 {
		t.Errorf("%d were lent", n)
	}
	if n, _, _ := lease(t, p, noon+1000, 50, term, other); n == 0 {
		t.Error("nothing was lent of another key")
	}
	returnLease(t, p, end, got, loan.Receipt, w)
	allowed(t, p, noon.Add(out.Retry), 690, w)
	if n, _, _ := lease(t, p, noon.Add(out.Retry), 8, term, w); n == 0 {
		t.Error("nothing is lent any more")
	}
}

// Under another epoch the partition has no leases, because their unused hits do not come to it.
func TestLoansOfAnotherEpoch(t *testing.T) {
	p, w := openPartition(10), request(sliding(1000, time.Hour), "k")
	allowed(t, p, noon, 900, w)
	lease(t, p, noon, 100, term, w)
	p.SetState(Frozen, 1)
	p.SetState(Open, 1)
	if out := denied(t, p, noon, 1, w); out.Retry > time.Second {
		t.Errorf("a handoff that was refused: %+v", out)
	}
	p.SetState(Open, 2)
	if out := denied(t, p, noon, 1, w); out.Retry < 20*time.Minute {
		t.Errorf("another epoch: %+v", out)
	}
}

// If everything that is leased comes back in time and nothing else is spent, a check passes at the
// time it was told. That is never later than without leases.
func TestWaitsAreTrueBesideLoans(t *testing.T) {
	waited := 0
	for seed := range randomRuns(20_000) {
		r := rand.New(rand.NewPCG(uint64(seed), 21))
		p, now := openPartition(10), noon+bucket.Instant(r.Int64N(int64(hour)))
		var ws []LimitRequest
		for i := range 1 + r.IntN(3) {
			l := sliding(LeaseMinCount+r.Uint32N(2000), []time.Duration{2 * time.Second, time.Minute, time.Hour}[r.IntN(3)]+time.Duration(i)*time.Millisecond)
			switch r.IntN(4) {
			case 0:
				l = withAlgorithm(l, bucket.FixedWindow, 0)
			case 1:
				l = withAlgorithm(l, bucket.TokenBucket, l.Count+r.Uint32N(l.Count))
			}
			ws = append(ws, request(l, "k"))
		}
		type out struct {
			hits uint32
			end  bucket.Instant
			r    bucket.Receipt
		}
		var lent []out
		for range 1 + r.IntN(8) {
			now += bucket.Instant(r.Int64N(20_000))
			if r.IntN(2) == 0 {
				take(t, p, now, 1+r.Uint32N(600), ws...)
			} else if n, end, o := lease(t, p, now, 1+r.Uint32N(300), term, ws...); n > 0 {
				lent = append(lent, out{n, end, o.Receipt})
			}
		}
		n := 1 + r.Uint32N(900)
		told := take(t, clone(p), now, n, ws...)
		alone := clone(p)
		alone.pending = nil
		least := take(t, alone, now, n, ws...)
		if told.Allowed || told.Never {
			continue
		}
		if told.Retry > least.Retry || told.Retry <= 0 || told.Reset > told.Retry {
			t.Fatalf("seed %d: %+v, without loans %+v", seed, told, least)
		}
		if told.Retry < least.Retry {
			waited++
		}
		back := now.Add(told.Retry)
		for _, x := range lent {
			if x.end <= back {
				returnLease(t, p, x.end, x.hits, x.r, ws...)
			}
		}
		short := time.Duration(0) // how much a wait may be too short; see Lease
		if told.Retry > time.Second || slices.ContainsFunc(ws, func(w LimitRequest) bool { return w.Limit.Algorithm == bucket.TokenBucket }) {
			short = time.Duration(len(lent)) * term
		}
		if got := take(t, p, back, n, ws...); !got.Allowed && got.Retry > short {
			t.Fatalf("seed %d: %d hits of %s at %d, told to come back in %v: %+v\nlent %+v", seed, n, show(ws), now, told.Retry, got, lent)
		}
	}
	if waited < 100 {
		t.Errorf("only %d checks waited for loans", waited)
	}
}

// A check that only running jobs deny is told to come back in a second, whatever its limit. Once a
// job is settled, its hits do not shorten the wait any more.
func TestDeniedCallersWaitForJobs(t *testing.T) {
	hourly := sliding(1000, time.Hour)
	for name, l := range map[string]bucket.Limit{
		"exact": sliding(10, time.Hour), "sliding": hourly, "fixed": withAlgorithm(hourly, bucket.FixedWindow, 0), "token": withAlgorithm(hourly, bucket.TokenBucket, 1000),
	} {
		p, w := openPartition(100), request(l, "k")
		now, each := noon+7*minute, int64(l.Count)/5
		reserve := func(i int) { do(t, p, now, Job{bucket.Reserve, jobNumber(i)}, each, w) }
		for i := range 5 {
			reserve(i)
		}
		for _, ask := range []func() bucket.Outcome{
			func() bucket.Outcome { return denied(t, p, now, 1, w) },
			func() bucket.Outcome { return do(t, p, now, Job{bucket.Reserve, jobNumber(9)}, each, w) },
		} {
			if out := ask(); out.Allowed || out.Retry != time.Second {
				t.Errorf("%s: only jobs that run: %+v", name, out)
			}
		}
		do(t, p, now+1, Job{bucket.Settle, jobNumber(0)}, bucket.AsReserved, w)
		if out := denied(t, p, now+1, l.Count, w); out.Retry < time.Minute {
			t.Errorf("%s: a fifth of it is really spent, and all is asked for: %+v", name, out)
		}
		if out := denied(t, p, now+1, uint32(4*each), w); out.Retry != time.Second {
			t.Errorf("%s: four fifths may come back: %+v", name, out)
		}
		do(t, p, now+2, Job{bucket.Undo, jobNumber(1)}, each, w)
		for i := 1; i < 5; i++ {
			do(t, p, now+3, Job{bucket.Settle, jobNumber(i)}, bucket.AsReserved, w)
		}
		allowed(t, p, now+4, uint32(each), w)
		if out := denied(t, p, now+4, 1, w); out.Retry < 3*time.Second { // a token bucket refills
			t.Errorf("%s: nothing runs any more: %+v", name, out)
		}
	}
}

// Nobody waits a second at a time for a job that was forgotten: its ticket ends after an hour.
func TestJobsThatNobodySettles(t *testing.T) {
	p, w := openPartition(100), request(sliding(10, 24*time.Hour), "k")
	do(t, p, noon, Job{bucket.Reserve, 1}, 10, w)
	if out := denied(t, p, noon+59*minute, 1, w); out.Retry != time.Second {
		t.Errorf("it may run for long: %+v", out)
	}
	if out := denied(t, p, noon+61*minute, 1, w); out.Retry < time.Hour {
		t.Errorf("it is lost: %+v", out)
	}
	for i := range 3 * maxPending {
		do(t, p, noon, Job{bucket.Reserve, jobNumber(i)}, 1, request(sliding(9, time.Hour), "other"))
	}
	if n := len(p.pending.reserved); n > maxPending {
		t.Errorf("%d reservations are remembered", n)
	}
}
