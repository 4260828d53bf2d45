package members

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// A node whose clock has moved backward since its last run learns of that run, whether it left or
// crashed, and however long ago. It then restarts with a later start ID, and stays a member.
func TestClockWentBackBeforeTheStart(t *testing.T) {
	for _, goodbye := range []bool{true, false} {
		for _, away := range []time.Duration{time.Second, 10 * time.Minute} {
			simulate(t, func(w *simulation) {
				all := w.cluster(3)
				ahead := w.start("n3", 3, func(c *Config) { c.StartID = 1000 }, 0, 1)
				await(t, all[0], 5*time.Second, hasState("n3", Alive))
				if goodbye {
					ahead.Leave(time.Second)
				}
				ahead.Close()
				time.Sleep(away)
				corrected := w.start("n3", 3, nil, 0, 1)
				var later *LaterStartError
				select {
				case err := <-corrected.Fatal():
					if !errors.As(err, &later) || later.StartID != 1000 {
						t.Fatalf("goodbye %v, away %v: %v", goodbye, away, err)
					}
				case <-time.After(time.Minute):
					t.Fatalf("goodbye %v, away %v: it does not learn of its last run", goodbye, away)
				}
				corrected.Close()
				again := w.start("n3", 3, func(c *Config) { c.StartID = later.StartID + 1 }, 0, 1)
				time.Sleep(5 * time.Minute)
				if n, _ := all[0].View().Get("n3"); n.State != Alive || n.StartID != 1001 || len(again.Fatal()) > 0 {
					t.Errorf("goodbye %v, away %v: n0 sees %v", goodbye, away, n)
				}
			})
		}
	}
}

// A member that starts at the same time as a restarted node can learn of the new run first, and
// then of the crashed one from a member that has yet to notice the crash. The new run has not left.
func TestGossipOfAnEarlierRunEndsNoLaterOne(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(4)
		crashed := asNode("n3", at(3))
		crashed.Meta = all[3].selfMeta()
		all[3].Close()
		restarted := w.start("n3", 3, nil, 0, 1)
		time.Sleep(5 * time.Second)

		delegate{all[2]}.NotifyUpdate(crashed)
		if _, err := all[2].ml.Join([]string{at(0).String(), at(3).String()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if n, _ := all[0].View().Get("n3"); n.State != Alive || n.StartID != restarted.cfg.StartID {
			t.Errorf("n0 sees %+v; want the new run alive", n)
		}
		if len(restarted.Fatal()) > 0 {
			t.Errorf("the new run must stop: %v", <-restarted.Fatal())
		}
	})
}

// Most nodes crash and are back before gossip notices, so all orders of old and new runs occur.
func TestNodesThatRestartTogetherAreAllMembers(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(5)
		jitter := rand.New(rand.NewPCG(1, 1))
		for round := range 20 {
			for _, m := range all[1:] {
				m.Close()
			}
			time.Sleep(time.Second)
			for i := 1; i < len(all); i++ {
				all[i] = w.start(fmt.Sprint("n", i), i, nil, 0, 1, 2, 3, 4)
				time.Sleep(time.Duration(jitter.IntN(2)*jitter.IntN(20)) * time.Millisecond)
			}
			time.Sleep(10 * time.Second)
			for _, m := range all {
				for _, other := range all {
					if n, _ := m.View().Get(other.cfg.Name); n.State != Alive || n.StartID != other.cfg.StartID {
						t.Fatalf("round %d: %s sees %+v; want run %d alive", round, m.cfg.Name, n, other.cfg.StartID)
					}
				}
				if len(m.Fatal()) > 0 {
					t.Fatalf("round %d: %s must stop: %v", round, m.cfg.Name, <-m.Fatal())
				}
			}
		}
	})
}

// The members list a run as left before it has closed, and as removed after a network partition.
func TestARunThatLeavesOrWasRemovedDoesNotRestart(t *testing.T) {
	simulate(t, func(w *simulation) {
		m := w.cluster(3)[2]
		delegate{m}.MergeRemoteState(encodeEndedRuns([]endedRun{{"n2", m.cfg.StartID, true}}), false)
		if err := m.announceLeave(time.Second); err != nil {
			t.Fatal(err)
		}
		delegate{m}.MergeRemoteState(encodeEndedRuns([]endedRun{{"n2", m.cfg.StartID, false}}), false)
		if len(m.Fatal()) > 0 {
			t.Error(<-m.Fatal())
		}
	})
}
