package table

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

var mixedLimits = []string{
	"3/10s", "40/10s", "2000/10s", "5/10s fixed_window", "2000/10s first_hit_window", "2000/10s token_bucket", "4/10s token_bucket burst=30", "4/10s requests",
	"3/10s distinct", "2/10s distinct lockout=5s/20s", "2/10s fixed_window lockout=7s", "3 concurrent max=10s", "9/day fixed_window time_zone=Asia/Shanghai",
}

// All kinds of limits and checks share one partition, which is claimed and handed off between
// skewed clocks. Another node must accept every export, because one rejected record loses the whole
// partition. Checks and exports read the clock before they lock, so their instants are out of
// order.
func TestEveryExportIsAccepted(t *testing.T) {
	for seed := range seeds(1500) {
		r := rand.New(rand.NewPCG(uint64(seed), 5))
		p, now := openPartition(10+r.IntN(100)), noon
		some := twoLimits(t, r)
		for step := range uint64(100) {
			now += bucket.Instant(r.Int64N(int64(second << r.IntN(4))))
			at := now - bucket.Instant(r.IntN(1000))
			var ls *Export
			switch r.IntN(12) {
			case 0, 1:
				p.SetGeneration(GenerationName{Epoch: step + 1})
			case 2:
				p.table.Expire(now, 1)
			case 3:
				ls = p.ExportChanges(at, false)
				p.MarkChangedAgain(ls)
			case 4:
				q := openPartition(p.table.MaxEntries())
				q.SetState(Open, step+2)
				ls = p.ExportAll(at, true)
				now += bucket.Instant(r.Int64N(int64(10 * second)))
				if pr, err := q.Prepare(now, ls); err == nil {
					q.Replace(pr)
					p = q
				}
			default:
				mixedCheck(t, r, p, now, some)
				ls = p.Snapshot(at, true)
			}
			if ls != nil {
				if _, err := openPartition(1000).Prepare(now, ls); err != nil {
					t.Fatalf("seed %d, %v, step %d: %v\n%+v", seed, some, step, err, ls)
				}
			}
			if n := p.table.Stats().Entries; n != int64(p.Len()) {
				t.Fatalf("seed %d, %v, step %d: %d entries are counted, %d exist", seed, some, step, n, p.Len())
			}
		}
		p.table.Expire(now+3*day.Micros(), 1)
		if p.Len() != 0 {
			t.Fatalf("seed %d, %v: entries do not expire:\n%s", seed, some, dump(p))
		}
	}
}

// After any checks, a replica has the same counts and lockouts as the holder.
func TestReplicaOfMixedChecks(t *testing.T) {
	for seed := range seeds(1500, 981) {
		x := newPair(t, uint64(seed))
		x.shift = 0 // the days of both clocks are the same
		some := twoLimits(t, x.r)
		if scoped(some[0], "k").ID == scoped(some[1], "k").ID {
			// a replica refills tokens at the COUNT that they were spent under, whatever another limit
			// on the entry says
			some = some[:1]
		}
		x.sendAll()
		for step := range uint64(60) {
			x.now += bucket.Instant(x.r.Int64N(int64(second)))
			if x.r.IntN(12) == 0 {
				x.holder.SetGeneration(GenerationName{Epoch: step + 2})
				x.sendAll() // as nodes do after a claim
			}
			mixedCheck(t, x.r, x.holder, x.now, some)
			changes := new(Packed)
			changes.Reset(x.now)
			changes.AddChanges(x.holder)
			x.deliver(changes)
			x.holder.table.Expire(x.now, 1)
			unspaced := clone(x.holder)
			unspaced.forgetSpacings()
			for _, l := range some {
				w := scoped(l, "k")
				w.Calendar = l.CalendarAt(x.now)
				// A replica may count a hit a little longer, so it lies between the holder's count and
				// the one of a moment before, without the spacing.
				holder, copied := take(t, x.holder, x.now, 0, w), take(t, x.replica, x.now, 0, w)
				before := take(t, unspaced, x.now-second/50, 0, w)
				if copied.Current < holder.Current || copied.Current > max(before.Current, holder.Current)+1 || copied.LockedOut != holder.LockedOut {
					t.Fatalf("seed %d, %v, step %d: the holder says %+v, and the replica %+v", seed, l, step, holder, copied)
				}
			}
		}
	}
}

func twoLimits(t *testing.T, r *rand.Rand) []bucket.Limit {
	return []bucket.Limit{mustParse(t, mixedLimits[r.IntN(len(mixedLimits))]), mustParse(t, mixedLimits[r.IntN(len(mixedLimits))])}
}

// mixedCheck makes a random check under some of the limits.
func mixedCheck(t *testing.T, r *rand.Rand, p *Partition, now bucket.Instant, limits []bucket.Limit) {
	var reqs []LimitRequest
	for _, l := range limits[r.IntN(len(limits)):] {
		w := withValue(scoped(l, "k"), 1+r.Uint32N(5))
		w.Calendar, w.Shadow, w.CountDenied = l.CalendarAt(now), r.IntN(8) == 0, r.IntN(8) == 0
		reqs = append(reqs, w)
	}
	hits := 1 + r.Uint32N(3)
	switch r.IntN(8) {
	case 0:
		refund(t, p, now, []uint32{hits, bucket.MaxHits}[r.IntN(2)], 0, reqs...)
	case 1:
		refund(t, p, now, hits, take(t, p, now, hits, reqs...).Receipt, reqs...)
	case 2:
		lease(t, p, now, 100, 200*time.Millisecond, reqs...)
	case 3:
		take(t, p, now, hits, reqs...)
	default:
		do(t, p, now, Job{bucket.Once + bucket.Op(r.IntN(bucket.Ops-1)), jobNumber(r.IntN(4))}, int64(hits), reqs...)
	}
}
