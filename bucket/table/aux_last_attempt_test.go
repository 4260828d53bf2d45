package table

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// eachResettingLimit runs a test for five attempts a day under each algorithm. The fourth is spent at noon.
func eachResettingLimit(t *testing.T, test func(t *testing.T, p *Partition, req LimitRequest)) {
	for _, algorithm := range []string{"sliding_window", "fixed_window", "first_hit_window", "token_bucket"} {
		t.Run(algorithm, func(t *testing.T) {
			p, req := openPartition(100), scoped(mustParse(t, "5/1d "+algorithm+" lockout=15m/1h+reset"), "k")
			p.SetGeneration(GenerationName{1, 1})
			allowed(t, p, noon, 4, req)
			test(t, p, req)
		})
	}
}

func wantRemaining(t *testing.T, p *Partition, now bucket.Instant, req LimitRequest, want uint32) {
	t.Helper()
	if got := take(t, p, now, 0, req).Remaining; got != want {
		t.Errorf("%d attempts remain after %v, want %d", got, now.Sub(noon), want)
	}
}

func TestWaitingEndsALockoutThatResets(t *testing.T) {
	for _, wait := range []bucket.Instant{15 * minute, 3 * hour, 11 * hour} {
		eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
			if out := allowed(t, p, noon+minute, 1, req); out.Reset != 15*time.Minute || out.LockedOut {
				t.Errorf("the last attempt got %+v, want Reset 15m", out)
			}
			p = moved(t, p, noon+2*minute, 0, true)
			if out := take(t, p, noon+6*minute, 0, req); !out.LockedOut || out.Retry != 10*time.Minute {
				t.Errorf("a peek got %+v, want a lockout with Retry 10m", out)
			}
			allowed(t, p, noon+minute+wait, 5, req)
			denied(t, p, noon+minute+wait, 1, req)
		})
	}
}

func TestALockoutThatResetsRunsFromTheLastAttemptAndEscalates(t *testing.T) {
	eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
		allowed(t, p, noon, 1, req)
		allowed(t, p, noon+70*minute, 5, req) // the first lockout is remembered for five more minutes
		if out := denied(t, p, noon+80*minute, 1, req); !out.LockedOut || out.Retry != 50*time.Minute {
			t.Errorf("a denial 10 minutes after the last attempt got %+v, want a lockout with Retry 50m", out)
		}
		wantRemaining(t, p, noon+130*minute-1, req, 0)
		allowed(t, p, noon+130*minute, 2, req)
		wantRemaining(t, p, noon+131*minute, req, 3)
	})
}

func TestARefundedLastAttemptReturnsNoOthers(t *testing.T) {
	eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
		refund(t, p, noon+second, 1, allowed(t, p, noon+second, 1, req).Receipt, req)
		wantRemaining(t, p, noon+second, req, 1)
		wantRemaining(t, p, noon+hour, req, 1)
	})
}

func TestAReservedLastAttemptCountsOnceItIsSettled(t *testing.T) {
	for cost, want := range []uint32{1, 5} {
		eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
			do(t, p, noon, Job{bucket.Reserve, 1}, 1, req)
			wantRemaining(t, p, noon+20*minute, req, 0)
			do(t, p, noon+20*minute, Job{bucket.Settle, 1}, int64(cost), req)
			wantRemaining(t, p, noon+20*minute, req, want)
		})
	}
}

func TestASettlementCanSpendTheLastAttempt(t *testing.T) {
	eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
		do(t, p, noon, Job{bucket.Reserve, 1}, 0, req)
		do(t, p, noon+minute, Job{bucket.Settle, 1}, 3, req)
		wantRemaining(t, p, noon+15*minute, req, 0)
		if out := do(t, p, noon+16*minute, Job{bucket.Reserve, 2}, 5, req); !out.Allowed {
			t.Errorf("a reservation after the lockout got %+v, want it allowed", out)
		}
	})
}

func TestEndingALockoutReturnsTheAttempts(t *testing.T) {
	eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
		allowed(t, p, noon, 1, req)
		do(t, p, noon+minute, Job{bucket.Undo, 1}, bucket.EndLockouts, req)
		wantRemaining(t, p, noon+minute, req, 5)
	})
}

func TestOnlyTheEnforcedLimitReturnsAttempts(t *testing.T) {
	for name, change := range map[string]func(*LimitRequest){
		"in shadow mode": func(req *LimitRequest) { req.Shadow = true },
		"as a share":     func(req *LimitRequest) { req.Lowered = true },
		"without reset":  func(req *LimitRequest) { req.Limit.Lockout = req.Limit.Lockout.WithoutReset() },
	} {
		t.Run(name, func(t *testing.T) {
			eachResettingLimit(t, func(t *testing.T, p *Partition, req LimitRequest) {
				other := req
				change(&other)
				allowed(t, p, noon, 1, other)
				wantRemaining(t, p, noon+hour, req, 0)
			})
		})
	}
}

func TestARaisedLimitKeepsItsCount(t *testing.T) {
	p, req := openPartition(100), scoped(mustParse(t, "5/1d lockout=15m+reset"), "k")
	raised := req
	raised.Limit.Count = 8
	allowed(t, p, noon, 5, req)
	allowed(t, p, noon+hour, 1, raised)
	wantRemaining(t, p, noon+hour, req, 0)
	wantRemaining(t, p, noon+hour, raised, 2)
}

func TestACallerThatStaysWithinItsLimitIsNotLockedOut(t *testing.T) {
	p, req := openPartition(100), scoped(mustParse(t, "5/1m lockout=1h/1d+reset"), "k")
	for _, now := range []bucket.Instant{noon, noon + minute, noon + 2*hour} {
		if out := allowed(t, p, now, 5, req); out.Reset != time.Minute {
			t.Errorf("Reset = %v, want 1m", out.Reset)
		}
	}
	if out := denied(t, p, noon+2*hour, 1, req); out.Retry != time.Hour {
		t.Errorf("the first violation has Retry %v, want 1h", out.Retry)
	}
}

func TestOnlyAttemptsThatReturnEarlyEscalate(t *testing.T) {
	for wait, want := range map[bucket.Instant]time.Duration{20 * second: time.Hour, 3 * minute: 5 * time.Second} {
		for _, isWatched := range []bool{false, true} {
			p, req := openPartition(100), scoped(mustParse(t, "3/1m lockout=5s/1h+reset"), "k")
			p.SetGeneration(GenerationName{1, 1})
			allowed(t, p, noon, 3, req)
			if isWatched {
				wantRemaining(t, p, noon+10*second, req, 3)
			}
			p = moved(t, p, noon+11*second, 0, true)
			allowed(t, p, noon+wait, 3, req)
			if out := denied(t, p, noon+wait, 1, req); out.Retry != want {
				t.Errorf("after %v, with a peek meanwhile: %v; Retry = %v, want %v", wait.Sub(0), isWatched, out.Retry, want)
			}
		}
	}
}
