package node

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

func TestALightlyLoadedNodeReplicatesInTimeWithoutScanning(t *testing.T) {
	inSimOfThree(t, func(s *sim, a, b, c *simNode) {
		time.Sleep(2 * idleAfter)
		var rounds []time.Time
		var changedAt time.Time // of the oldest change that no batch has had yet
		a.callInLoop(forever, func(lp *loop) {
			lp.cfg.afterStep = func(e hold.Event, effects []hold.Effect) {
				if _, isRound := e.(hold.ReplicationDue); isRound {
					rounds = append(rounds, time.Now())
					if len(effects) > 0 {
						changedAt = time.Time{}
					}
				}
			}
		})
		time.Sleep(5 * time.Second)
		a.callInLoop(forever, func(*loop) {
			if len(rounds) > 1 {
				s.errorf("an idle node has had %d replication rounds in 5 s, want at most one", len(rounds))
			}
		})

		interval := a.cfg.Timers.ReplicateEvery
		for pause, key := range s.keysHeldBy(a, 80) {
			a.callInLoop(forever, func(*loop) {
				s.request(a, check(key, 1, limit(s.t, "99/1h")))
				if changedAt.IsZero() {
					changedAt = time.Now()
				}
			})
			for range pause {
				time.Sleep(time.Millisecond)
				a.callInLoop(forever, func(*loop) {
					if !changedAt.IsZero() && time.Since(changedAt) > interval {
						s.errorf("a change has waited for %v, want at most %v", time.Since(changedAt), interval)
					}
				})
			}
		}
		a.callInLoop(forever, func(*loop) {
			for i := range rounds[1:] {
				if gap := rounds[i+1].Sub(rounds[i]); gap < interval {
					s.errorf("two rounds were %v apart, want at least %v", gap, interval)
				}
			}
		})
		for _, x := range []*simNode{a, b, c} {
			x.callInLoop(forever, func(lp *loop) {
				if !lp.machine.IsQuiescent() {
					s.errorf("%s scans all partitions, although only counters have changed", x.name)
				}
			})
		}
	})
}
