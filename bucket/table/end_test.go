package table

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// sides are two holders of one partition, as during a network partition. old held it first, and
// claimer has claimed it with a replica.
type sides struct {
	t            *testing.T
	old, claimer *Partition
	now          bucket.Instant
}

func newSides(t *testing.T) *sides {
	s := &sides{t: t, old: openPartition(1000), claimer: openPartition(1000), now: noon + minute}
	s.old.SetGeneration(GenerationName{1, 1})
	return s
}

// cut replicates what old has, and lets the claimer claim it. old goes on counting another key, so
// its copy of the first generation is the newer one.
func (s *sides) cut() {
	s.claimer.Replace(prepare(s.t, s.claimer, s.now, s.old.ExportAll(s.now, true)))
	s.claimer.SetGeneration(GenerationName{3, 2})
	s.claimer.SetState(Open, 3)
	for _, p := range []*Partition{s.old, s.claimer} {
		p.table.ExpectMerges(true)
		allowed(s.t, p, s.now, 1, scoped(sliding(5, time.Hour), "another key"))
	}
	s.now += 2 * second
}

// eachHealing heals the partition in every order, a while after the job records have expired. It
// calls verify with the partition that has all generations.
func (s *sides) eachHealing(verify func(t *testing.T, p *Partition)) {
	s.now += 2 * minute
	clone := func(of *Partition) *Partition {
		p := openPartition(1000)
		p.Replace(prepare(s.t, p, s.now, returnOf(of, s.now)))
		p.SetState(Open, 5)
		return p
	}
	mergeInto := func(p, from *Partition) *Partition {
		p.Merge(prepare(s.t, p, s.now, returnOf(from, s.now)))
		return p
	}
	// goOn makes a newer copy of a side's generation.
	goOn := func(p *Partition) *Partition {
		allowed(s.t, p, s.now, 1, scoped(sliding(5, time.Hour), "a third key"))
		return p
	}
	failOver := func(p *Partition) *Partition {
		p.SetGeneration(GenerationName{7, 3})
		return p
	}
	for name, p := range map[string]*Partition{
		"old returns":           mergeInto(clone(s.claimer), s.old),
		"the claimer returns":   mergeInto(clone(s.old), s.claimer),
		"old returns twice":     mergeInto(mergeInto(clone(s.claimer), s.old), goOn(clone(s.old))),
		"the claimer twice":     mergeInto(mergeInto(clone(s.old), s.claimer), goOn(clone(s.claimer))),
		"after a failover":      mergeInto(failOver(clone(s.claimer)), s.old),
		"both return":           mergeInto(mergeInto(failOver(openPartition(1000)), s.old), s.claimer),
		"merged sides meet too": mergeInto(mergeInto(clone(s.claimer), s.old), goOn(mergeInto(clone(s.old), s.claimer))),
	} {
		s.t.Run(name, func(t *testing.T) { verify(t, p) })
	}
}

// wantUsed heals the partition in every order, and compares what counts under a limit.
func (s *sides) wantUsed(req LimitRequest, want uint64) {
	s.eachHealing(func(t *testing.T, p *Partition) {
		if got := take(t, p, s.now, 0, req).Current; !countsAbout(req, got, want) {
			t.Errorf("%v counts %d after the merge, want %d", req.Limit, got, want)
		}
	})
}

// countsAbout compares a count. A token bucket may refund only whole tokens, and reports the
// fraction of a missing token as a whole one.
func countsAbout(req LimitRequest, got, want uint64) bool {
	return got == want || (req.Limit.Algorithm == bucket.TokenBucket && want < got && got <= want+2)
}

// The windows are long enough that nothing expires or refills during a test.
var endLimits = []bucket.Limit{
	sliding(900, time.Hour),
	withAlgorithm(sliding(900, 24*time.Hour), bucket.FixedWindow, 0),
	withAlgorithm(sliding(1, 24*time.Hour), bucket.TokenBucket, 900),
}

func TestSettlementSurvivesMerges(t *testing.T) {
	type step func(s *sides, reserve, settle func(*Partition))
	for name, run := range map[string]step{
		"replicated":   func(s *sides, reserve, settle func(*Partition)) { reserve(s.old); s.cut(); settle(s.claimer) },
		"unreplicated": func(s *sides, reserve, settle func(*Partition)) { s.cut(); reserve(s.old); settle(s.claimer) },
		"at old":       func(s *sides, reserve, settle func(*Partition)) { s.cut(); reserve(s.claimer); settle(s.old) },
		"overtaking":   func(s *sides, reserve, settle func(*Partition)) { s.cut(); settle(s.claimer); reserve(s.old) },
		"reserved twice": func(s *sides, reserve, settle func(*Partition)) {
			s.cut()
			reserve(s.old)
			reserve(s.claimer)
			settle(s.claimer)
		},
		"settled twice": func(s *sides, reserve, settle func(*Partition)) {
			s.cut()
			reserve(s.old)
			settle(s.claimer)
			settle(s.old)
		},
	} {
		for _, l := range endLimits {
			for _, cost := range []int64{0, 10, 600, bucket.AsReserved} {
				t.Run(fmt.Sprint(name, "/", l.Algorithm, "/", cost), func(t *testing.T) {
					s := newSides(t)
					slot, hits := scoped(concurrencyLimit(1, 10*time.Minute), "k"), scoped(l, "k")
					allowed(t, s.old, s.now-30*second, 2, hits)
					call := func(op bucket.Op, n int64) func(*Partition) {
						return func(p *Partition) {
							s.now += 2 * second
							do(t, p, s.now, Job{op, jobNumber(1)}, n, slot, hits)
						}
					}
					run(s, call(bucket.Reserve, 500), call(bucket.Settle, cost))
					allowed(t, s.claimer, s.now, 1, hits)
					want := uint64(3 + cost)
					if cost == bucket.AsReserved {
						want = 503
					}
					s.wantUsed(hits, want)
					s.wantUsed(slot, 0)
				})
			}
		}
	}
}

// The refund is larger than all that was spent, so no merge can bring the rest.
func TestARefundOfTooMuchSparesLaterHits(t *testing.T) {
	for _, l := range endLimits {
		t.Run(fmt.Sprint(l.Algorithm), func(t *testing.T) {
			s, hits := newSides(t), scoped(l, "k")
			allowed(t, s.old, s.now, 10, hits)
			s.cut()
			do(t, s.claimer, s.now, Job{bucket.Once, jobNumber(1)}, -70, hits)
			allowed(t, s.claimer, s.now+1000, 100, hits)
			s.wantUsed(hits, 100)
		})
	}
}

// The claimer's copy of the ticket is edited, and the counter has hits in two generations.
func TestSettlementRefundsTokensOfAnotherGeneration(t *testing.T) {
	s, hits := newSides(t), scoped(endLimits[2], "k")
	do(t, s.old, s.now, Job{bucket.Reserve, 1}, 500, hits)
	s.cut()
	allowed(t, s.claimer, s.now, 1, hits)
	if out := do(t, s.claimer, s.now, Job{bucket.Settle, 1}, 10, hits); !countsAbout(hits, out.Current, 11) {
		t.Errorf("Settle with 10 after one other hit leaves %d, want 11", out.Current)
	}
	s.wantUsed(hits, 11)
}

func TestReleaseSurvivesARenewalOnTheOtherSide(t *testing.T) {
	s, slot := newSides(t), scoped(concurrencyLimit(2, 10*time.Minute), "k")
	do(t, s.old, s.now, Job{bucket.Reserve, jobNumber(1)}, 0, slot)
	do(t, s.old, s.now, Job{bucket.Reserve, jobNumber(2)}, 0, slot)
	s.cut()
	do(t, s.claimer, s.now, Job{bucket.Renew, jobNumber(1)}, 0, slot)
	do(t, s.old, s.now, Job{bucket.Settle, jobNumber(1)}, 0, slot)
	s.wantUsed(slot, 1)
}

// A job ID may be used again a minute after its job has ended.
func TestAnEndSparesALaterJobOfTheSameID(t *testing.T) {
	s := newSides(t)
	slot, hits := scoped(concurrencyLimit(1, 10*time.Minute), "k"), scoped(endLimits[0], "k")
	s.cut()
	do(t, s.claimer, s.now, Job{bucket.Settle, 1}, 0, slot, hits)
	s.now += 2 * minute
	do(t, s.old, s.now, Job{bucket.Reserve, 1}, 500, slot, hits)
	s.wantUsed(hits, 500)
	s.wantUsed(slot, 1)
}

func TestUndoSurvivesMerges(t *testing.T) {
	for _, op := range []bucket.Op{bucket.Once, bucket.Reserve} {
		s, hits := newSides(t), scoped(endLimits[0], "k")
		allowed(t, s.old, s.now, 2, hits)
		do(t, s.old, s.now, Job{op, 1}, 500, hits)
		s.cut()
		do(t, s.claimer, s.now, Job{bucket.Undo, 1}, 500, hits)
		s.wantUsed(hits, 2)
	}
}

func TestRefundSurvivesMergesOnce(t *testing.T) {
	for _, l := range []bucket.Limit{sliding(10, time.Hour), endLimits[0], endLimits[1]} {
		t.Run(fmt.Sprint(l, "/replicated"), func(t *testing.T) {
			s, hits := newSides(t), scoped(l, "k")
			allowed(t, s.old, s.now, 7, hits)
			s.cut()
			allowed(t, s.old, s.now, 1, hits)
			refund(t, s.claimer, s.now, 2, 0, hits)
			refund(t, s.claimer, s.now, 1, 0, hits)
			s.wantUsed(hits, 5)
		})
		t.Run(fmt.Sprint(l, "/unreplicated"), func(t *testing.T) {
			s, hits := newSides(t), scoped(l, "k")
			s.cut()
			allowed(t, s.old, s.now, 1, hits)
			refund(t, s.claimer, s.now, 3, allowed(t, s.old, s.now, 3, hits).Receipt, hits)
			s.wantUsed(hits, 1)
		})
		t.Run(fmt.Sprint(l, "/unreplicated, without a receipt"), func(t *testing.T) {
			s, hits := newSides(t), scoped(l, "k")
			s.cut()
			allowed(t, s.old, s.now, 4, hits)
			refund(t, s.claimer, s.now, 3, 0, hits)
			s.wantUsed(hits, 1)
		})
		t.Run(fmt.Sprint(l, "/before any hit"), func(t *testing.T) {
			s, hits := newSides(t), scoped(l, "k")
			s.cut()
			refund(t, s.claimer, s.now, 3, 0, hits)
			s.now += 5 * minute
			allowed(t, s.old, s.now, 4, hits)
			s.wantUsed(hits, 4)
		})
	}
}

// An export has durations, so its records look newer by the time that it was in transit.
func TestLateReturnRepeatsNoRefund(t *testing.T) {
	s, hits := newSides(t), scoped(endLimits[0], "k")
	allowed(t, s.old, s.now, 7, hits)
	s.old.SetGeneration(GenerationName{2, 1})
	refund(t, s.old, s.now, 2, 0, hits)
	s.cut()
	arrives := s.now + 3*maxTransferSkew
	s.claimer.Merge(prepare(t, s.claimer, arrives, s.old.Snapshot(s.now, true)))
	if got := take(t, s.claimer, arrives, 0, hits).Current; got != 5 {
		t.Errorf("Current = %d after the merge, want 5", got)
	}
}

// A return with the reset is in transit for seconds. The hits that were spent meanwhile are still later.
func TestLateReturnOfAResetSparesLaterHits(t *testing.T) {
	s, hits := newSides(t), scoped(endLimits[1], "k")
	s.cut()
	allowed(t, s.claimer, s.now, 5, hits)
	refund(t, s.old, s.now+second, bucket.MaxHits, 0, hits)
	export := returnOf(s.old, s.now+2*second)
	allowed(t, s.claimer, s.now+3*second, 2, hits)
	export.Age = 4 * time.Second
	s.claimer.Merge(prepare(t, s.claimer, s.now+6*second, export))
	if got := take(t, s.claimer, s.now+6*second, 0, hits).Current; got != 2 {
		t.Errorf("Current = %d after the merge, want 2", got)
	}
}

func TestResetSurvivesMerges(t *testing.T) {
	for _, l := range append([]bucket.Limit{sliding(10, time.Hour)}, endLimits...) {
		t.Run(l.String(), func(t *testing.T) {
			s, hits := newSides(t), scoped(l, "k")
			allowed(t, s.old, s.now, 5, hits)
			s.cut()
			allowed(t, s.old, s.now, 2, hits)
			refund(t, s.claimer, s.now, bucket.MaxHits, 0, hits)
			allowed(t, s.claimer, s.now, 1, hits)
			s.wantUsed(hits, 1)
		})
	}
}

func TestAConfinedResetClearsOnlyItsOwnSide(t *testing.T) {
	for _, l := range endLimits {
		t.Run(l.String(), func(t *testing.T) {
			s, reset, refunded := newSides(t), scoped(l, "reset"), scoped(l, "refunded")
			s.cut()
			allowed(t, s.old, s.now, 20, reset)
			allowed(t, s.old, s.now, 20, refunded)
			allowed(t, s.claimer, s.now, 10, reset)
			refund(t, s.claimer, s.now, bucket.MaxHits, 0, reset)
			refund(t, s.claimer, s.now, 5, 0, refunded)
			s.claimer.ConfineResets(s.now)
			s.wantUsed(reset, 20)
			s.wantUsed(refunded, 15)
		})
	}
}

func TestAConfinedResetFreesNoPermitOfTheOtherSide(t *testing.T) {
	s, slot := newSides(t), scoped(concurrencyLimit(1, 10*time.Minute), "k")
	s.cut()
	do(t, s.old, s.now, Job{bucket.Reserve, jobNumber(1)}, 1, slot)
	refund(t, s.claimer, s.now, bucket.MaxHits, 0, slot)
	s.claimer.ConfineResets(s.now)
	s.wantUsed(slot, 1)
}

// The other side spends before and after the reset, within one slot or window. It also refunds hits
// of either time, and settles a reservation of either time.
func TestResetSparesLaterHitsOfTheOtherSide(t *testing.T) {
	for _, l := range historyLimits[1:] {
		for _, isAtOld := range []bool{false, true} {
			t.Run(fmt.Sprint(l, "/at old: ", isAtOld), func(t *testing.T) {
				s, hits := newSides(t), scoped(l, "k")
				resets, spends := s.claimer, s.old
				if isAtOld {
					resets, spends = spends, resets
				}
				next := func() bucket.Instant { s.now += second / 10; return s.now }
				allowed(t, s.old, s.now, 50, hits)
				s.cut()
				earlier := allowed(t, spends, next(), 20, hits).Receipt
				do(t, spends, next(), Job{bucket.Reserve, 1}, 30, hits)
				refund(t, resets, next(), bucket.MaxHits, 0, hits)
				allowed(t, spends, next(), 7, hits)
				later := allowed(t, spends, next(), 40, hits).Receipt
				do(t, spends, next(), Job{bucket.Reserve, 2}, 100, hits)
				refund(t, spends, next(), 20, earlier, hits)
				refund(t, spends, next(), 40, later, hits)
				do(t, spends, next(), Job{bucket.Settle, 1}, 5, hits)
				s.eachHealing(func(t *testing.T, p *Partition) {
					if got := do(t, p, s.now, Job{bucket.Settle, 2}, 10, hits).Current; !countsAbout(hits, got, 17) {
						t.Errorf("%d hits count after the merge and a settlement, want 17", got)
					}
				})
			})
		}
	}
}

// A long timeline gets coarser. It then spares some hits from before the reset, and still all later ones.
func TestResetSparesLaterHitsOfABusyCounter(t *testing.T) {
	s, hits := newSides(t), scoped(endLimits[1], "k")
	s.cut()
	for i := range 800 {
		if s.now += second; i == 300 {
			refund(t, s.claimer, s.now-1, bucket.MaxHits, 0, hits)
		}
		allowed(t, s.old, s.now, 1, hits)
	}
	s.eachHealing(func(t *testing.T, p *Partition) {
		if got := take(t, p, s.now, 0, hits).Current; got < 500 || got > 500+800/15 {
			t.Errorf("%d hits count after the merge, want 500 to 553", got)
		}
	})
}

func TestTimelinesAreBoundedAndEndWithTheMerges(t *testing.T) {
	p := openPartition(4 * maxTimelines)
	p.table.ExpectMerges(true)
	for k := range maxTimelines + 10 {
		allowed(t, p, noon, 1, request(endLimits[1], fmt.Sprint(k)))
	}
	if got := p.table.timelines.Load(); got != maxTimelines {
		t.Errorf("%d timelines, want %d", got, maxTimelines)
	}
	returnOf(p, noon)
	allowed(t, p, noon, 1, request(endLimits[1], "0"))
	p.table.ExpectMerges(false)
	p.table.Expire(noon+second, 1)
	if got := p.table.timelines.Load(); got != 0 || p.Len() != maxTimelines+10 {
		t.Errorf("%d timelines and %d entries are left, want only the %d counters", got, p.Len(), maxTimelines+10)
	}
}

func TestClearedLockoutAndValuesSurviveMerges(t *testing.T) {
	parse := func(text string) LimitRequest { return scoped(mustParse(t, text), "k") }
	s, logins, accounts := newSides(t), parse("1/1m lockout=1h"), parse("5/1h distinct")
	allowed(t, s.old, s.now, 1, logins)
	denied(t, s.old, s.now, 1, logins)
	accounts.Value = 1
	allowed(t, s.old, s.now, 1, accounts)
	s.cut()
	accounts.Value = 2
	allowed(t, s.old, s.now, 1, accounts)
	do(t, s.claimer, s.now, Job{bucket.Undo, 1}, bucket.EndLockouts, logins)
	refund(t, s.claimer, s.now, bucket.MaxHits, 0, accounts)
	s.eachHealing(func(t *testing.T, p *Partition) { allowed(t, p, s.now, 1, logins) })
	accounts.Value = 0
	s.wantUsed(accounts, 0)
}

func TestRefundedValueSurvivesMerges(t *testing.T) {
	s, accounts := newSides(t), scoped(mustParse(t, "5/1h distinct"), "k")
	for job := range 3 {
		if job == 2 {
			s.cut()
		}
		accounts.Value = uint32(1 + job)
		do(t, s.old, s.now, Job{bucket.Reserve, jobNumber(job + 1)}, 1, accounts)
	}
	for _, job := range []int{1, 2} {
		accounts.Value = uint32(1 + job)
		do(t, s.claimer, s.now, Job{bucket.Settle, jobNumber(job + 1)}, 0, accounts)
	}
	accounts.Value = 0
	s.wantUsed(accounts, 1)
}

// A generation in which everything has ended has no entries left.
func TestMergeTakesAnEmptyGeneration(t *testing.T) {
	s, hits := newSides(t), scoped(sliding(10, time.Hour), "k")
	allowed(t, s.old, s.now, 5, hits)
	s.claimer.Replace(prepare(t, s.claimer, s.now, s.old.ExportAll(s.now, true)))
	s.claimer.SetGeneration(GenerationName{3, 2})
	refund(t, s.old, s.now, 5, 0, hits)
	s.claimer.Merge(prepare(t, s.claimer, s.now, s.old.ExportAll(s.now, true)))
	if got := take(t, s.claimer, s.now, 0, hits).Current; got != 0 {
		t.Errorf("%d hits count after old has refunded all and returned, want 0", got)
	}
}

func TestEndsWriteNoRecordsInAStableCluster(t *testing.T) {
	p := openPartition(100)
	slot, hits := scoped(concurrencyLimit(1, time.Minute), "k"), scoped(endLimits[0], "k")
	do(t, p, noon, Job{bucket.Reserve, 1}, 5, slot, hits)
	do(t, p, noon, Job{bucket.Settle, 1}, 2, slot, hits)
	refund(t, p, noon, bucket.MaxHits, 0, hits)
	if p.Len() != 2 {
		t.Errorf("%d entries, want only the job record and the time of the reset", p.Len())
	}
}

// A refund with an ID leaves a note. That goes when no retry can come, unless one may have been decided
// by another holder.
func TestTheNoteOfARefundLastsWhileMergesAreExpected(t *testing.T) {
	p, hits := openPartition(100), scoped(endLimits[0], "k")
	allowed(t, p, noon, 5, hits)
	do(t, p, noon, Job{bucket.Once, 1}, -2, hits)
	for _, c := range []struct {
		after         bucket.Instant
		expectsMerges bool
		entries       int
	}{{30 * second, false, 3}, {5 * minute, true, 2}, {6 * minute, false, 1}} {
		p.table.ExpectMerges(c.expectsMerges)
		p.table.Expire(noon+c.after, 1)
		if p.Len() != c.entries {
			t.Errorf("%d entries after %d s, want %d", p.Len(), c.after/second, c.entries)
		}
	}
}

func TestRefundOfAValueByItsReceiptSurvivesMerges(t *testing.T) {
	for name, test := range map[string]struct {
		isSeenAgain bool
		want        uint64
	}{"its only check": {false, 0}, "seen again on the other side": {true, 1}} {
		t.Run(name, func(t *testing.T) {
			s, value := newSides(t), withValue(scoped(mustParse(t, "5/1h distinct"), "k"), 1)
			r := allowed(t, s.old, s.now, 1, value).Receipt
			s.cut()
			refund(t, s.claimer, s.now, 1, r, value)
			if test.isSeenAgain {
				allowed(t, s.old, s.now+second, 1, value)
			}
			s.wantUsed(withValue(value, 2), test.want)
		})
	}
}

// After the reset, only the later hits were left to refund.
func TestARefundWithoutAReceiptAfterAResetOfTheOtherSide(t *testing.T) {
	s, hits := newSides(t), scoped(mustParse(t, "1000/1h fixed_window"), "k")
	allowed(t, s.old, s.now, 50, hits)
	s.cut()
	refund(t, s.claimer, s.now, bucket.MaxHits, 0, hits)
	s.now += 2 * second
	allowed(t, s.old, s.now, 30, hits)
	refund(t, s.old, s.now+second, 10, 0, hits)
	s.wantUsed(hits, 20)
}
