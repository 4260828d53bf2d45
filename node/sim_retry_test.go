package node

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/private/protocol/peer"
)

// loseInBursts cuts one direction of a link ten times for 200 ms, beside the schedule.
func (s *sim) loseInBursts(from, to *simNode) {
	s.inBackground(func() {
		for range 10 {
			time.Sleep(400 * time.Millisecond)
			s.cutOneWay(from.name, to.name)
			time.Sleep(200 * time.Millisecond)
			s.heal()
		}
	})
}

// burstKeys are checked one after the other, for as long as loseInBursts lasts.
const (
	burstKeys  = 600
	burstPause = 10 * time.Millisecond
)

func TestARetryCountsOnce(t *testing.T) {
	for _, lost := range []string{"responses", "requests"} {
		t.Run(lost, func(t *testing.T) {
			inSimOfThree(t, func(s *sim, holder, receiver, _ *simNode) {
				keys, once, many := s.keysHeldBy(holder, burstKeys), limit(s.t, "1/1h"), limit(s.t, "9/2h")
				if lost == "responses" {
					s.loseInBursts(holder, receiver)
				} else {
					s.loseInBursts(receiver, holder)
				}
				var denied, miscounted atomic.Int64
				eachAtOnce(keys, burstPause, func(key string) {
					for _, d := range s.request(receiver, check(key, 1, once), check(key, 1, many)) {
						if !d.Allowed {
							denied.Add(1)
						}
					}
				})
				s.settle(maxSettleTime)
				eachAtOnce(keys, 0, func(key string) {
					if s.request(holder, check(key, 0, many))[0].Current != 1 {
						miscounted.Add(1)
					}
				})
				if retried := receiver.Stats().Retried; denied.Load()+miscounted.Load() > 0 || retried == 0 {
					s.t.Errorf("after %d retries, %d first checks were denied and %d keys do not count 1; want retries and neither",
						retried, denied.Load(), miscounted.Load())
				}
			})
		})
	}
}

// Every other job is counted before the bursts, so that its check is a real repeat.
func TestRepeatMeansThatTheCallerRepeated(t *testing.T) {
	inSimOfThree(t, func(s *sim, holder, receiver, _ *simNode) {
		keys, limits, repeated := s.keysHeldBy(holder, burstKeys), jobLimits(s.t), map[string]bool{}
		for i := 0; i < len(keys); i += 2 {
			repeated[keys[i]] = s.request(holder, jobCheck(keys[i], bucket.Reserve, 500, limits))[0].Allowed
		}
		s.loseInBursts(holder, receiver)
		eachAtOnce(keys, burstPause, func(key string) {
			if d := s.request(receiver, jobCheck(key, bucket.Reserve, 500, limits))[0]; !d.Allowed || d.Repeat != repeated[key] {
				s.t.Errorf("the reservation of %s: allowed %v, repeat %v; want allowed, and repeat %v", key, d.Allowed, d.Repeat, repeated[key])
			}
			d := s.request(receiver, jobCheck(key, bucket.Settle, 10, limits))[0]
			if reserved, _ := d.Replaced(); d.Repeat || reserved != 500 {
				s.t.Errorf("the settlement of %s: repeat %v, replaced %d; want no repeat, and 500", key, d.Repeat, reserved)
			}
		})
		s.wantEnded(holder, keys, 10)
	})
}

// The holder counts and replicates a job, and crashes before the receiver has its response. The first
// job was counted before, so its check is a real repeat.
func TestARetryAtTheNextHolderIsNoRepeat(t *testing.T) {
	inSimOfThree(t, func(s *sim, holder, receiver, _ *simNode) {
		keys, limits := s.keysHeldBy(holder, 20), jobLimits(s.t)
		s.request(receiver, jobCheck(keys[0], bucket.Reserve, 500, limits))
		time.Sleep(time.Second) // the receiver may be its replica
		s.cutOneWay(holder.name, receiver.name)
		s.inBackground(func() {
			time.Sleep(100 * time.Millisecond)
			s.crash(holder, true)
		})
		eachAtOnce(keys, 0, func(key string) {
			if d := s.request(receiver, jobCheck(key, bucket.Reserve, 500, limits))[0]; d.Repeat != (key == keys[0]) || d.Via != transport.ViaClaimed {
				s.t.Errorf("the reservation of %s: repeat %v via %v; want a repeat only for %s, from the next holder", key, d.Repeat, d.Via, keys[0])
			}
		})
	})
}

// The holder admits reservations, and is cut off before it has responded or replicated them. The next
// holder denies their retries, because other jobs were faster there. Nobody will settle the first ones.
func TestADeniedRetryCancelsItsFirstAttempt(t *testing.T) {
	inSimOfThree(t, func(s *sim, holder, receiver, third *simNode) {
		keys, limits := s.keysHeldBy(holder, 20), jobLimits(s.t)
		s.request(receiver, check(keys[0], 0, limits[1])) // opens the connection
		s.cutOneWay(holder.name, receiver.name)
		s.cutOneWay(holder.name, third.name)
		s.cutOneWay(third.name, holder.name)
		var denied atomic.Int64
		run := func(x *simNode, id string) func(key string) {
			return func(key string) {
				if d := s.request(x, job(key, bucket.Reserve, id, 500, limits...))[0]; !d.Allowed {
					denied.Add(1)
					return
				}
				time.Sleep(time.Second)
				s.request(x, job(key, bucket.Settle, id, 10, limits...))
			}
		}
		s.inBackground(func() { eachAtOnce(keys, 0, run(third, "the other job")) })
		time.Sleep(50 * time.Millisecond)
		eachAtOnce(keys, 0, run(receiver, "job"))
		time.Sleep(2 * time.Second)
		s.heal()
		s.settle(maxSettleTime)
		if denied.Load() != int64(len(keys)) {
			s.t.Errorf("%d reservations were denied, want one for each of %d keys", denied.Load(), len(keys))
		}
		s.wantEnded(receiver, keys, 10)
	})
}

// The first attempt of a reservation arrives after its holder has lost and regained the partition.
// By then the next holder may have decided its retry, and rolled that back.
func TestACheckForAnEarlierHoldSpendsNothing(t *testing.T) {
	inSimOfThree(t, func(s *sim, holder, receiver, _ *simNode) {
		c := jobCheck(s.keysHeldBy(holder, 1)[0], bucket.Reserve, 500, jobLimits(s.t))
		key := holder.hasher.Load().Key(c.Key)
		partition := key.Partition(ring.Partitions)
		epoch := holder.routes[partition].Load().epoch
		var e peer.Entry
		e.Partition, e.Job, e.Hits = uint16(partition), table.Job{Op: c.Op, ID: key.Job(c.Job)}, c.Hits
		e.Limits, e.TimeLeft = appendLimitRequests(nil, holder.Now(), &c, key), time.Second

		var direct, relayed, current peer.Result
		e.Epoch = epoch - 1
		holder.Decide(holder.Now(), &e, &direct)
		receiver.Relay(receiver.Now(), []peer.RelayItem{{Entry: &e, Result: &relayed}})
		for _, got := range []peer.Result{direct, relayed} {
			if got.Code != peer.Moved || got.Holder != holder.name || got.HoldEpoch != epoch {
				s.t.Errorf("got %+v, want Moved to %s with the epoch %d", got, holder.name, epoch)
			}
		}
		e.Epoch = epoch
		holder.Decide(holder.Now(), &e, &current)
		if current.Code != peer.Decided || !current.Outcome.Allowed || current.Outcome.Repeat {
			s.t.Errorf("with the current epoch: got %+v, want the first reservation of the job", current)
		}
	})
}
