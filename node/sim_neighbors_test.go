//go:build long

package node

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
)

// These tests have clusters in which a node watches only its neighbors.

// TestSimAmongNeighbors runs the classes of TestSim with 8 to 16 members, each with a tenth of the seeds.
func TestSimAmongNeighbors(t *testing.T) {
	defer func(size int) { *simSize = size }(*simSize)
	*simSize = cmp.Or(*simSize, sizeBySeed)
	runClasses(t, simDistance{}, *simOnly, max(*simSeeds/10, 1))
}

func (s *sim) cutBetween(some, others []*simNode) {
	for _, a := range some {
		for _, b := range others {
			s.cutOneWay(a.name, b.name)
			s.cutOneWay(b.name, a.name)
		}
	}
}

// expectSides fails the test unless each node counts the members of its own side.
func (s *sim) expectSides(when string, sides ...[]*simNode) {
	for _, side := range sides {
		for _, x := range side {
			if split := x.split.Load(); split == nil || split.Visible != len(side) {
				s.errorf("%s: %s has the split %+v, want %d visible", when, x.name, split, len(side))
			}
		}
	}
}

// Most nodes have all their neighbors on their own side here. A small cluster takes as long.
func TestEveryNodeCountsItsSideInTime(t *testing.T) {
	for name, x := range map[string]struct {
		isBusy bool
		within time.Duration
	}{
		"one node gets checks": {isBusy: true, within: 600 * time.Millisecond},
		"idle":                 {within: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			amongNeighbors(t, 30, func(s *sim, circle []*simNode) {
				if x.isBusy {
					defer s.keepBusy(circle[5])()
				}
				s.cutBetween(circle[:12], circle[12:])
				time.Sleep(x.within)
				s.expectSides("after a cut", circle[:12], circle[12:])
			})
		})
	}
}

// After the first cut, the two parts of the larger side have no neighbors in common.
func TestASideThatSplitsAgainIsCounted(t *testing.T) {
	amongNeighbors(t, 20, func(s *sim, circle []*simNode) {
		defer s.keepBusy(circle[0])()
		first, second, away := circle[:6], circle[10:16], slices.Concat(circle[6:10], circle[16:])
		s.cutBetween(away, slices.Concat(first, second))
		time.Sleep(time.Second)
		s.cutBetween(first, second)
		time.Sleep(600 * time.Millisecond)
		s.expectSides("after the second cut", first, second, away)
	})
}

func TestAFailedLinkBetweenNonNeighborsIsReportedAndIsNoSplit(t *testing.T) {
	amongNeighbors(t, 12, func(s *sim, circle []*simNode) {
		defer s.keepBusy(circle[0])()
		a, b := circle[0], circle[6]
		s.cutBetween([]*simNode{a}, []*simNode{b})
		for range 80 {
			time.Sleep(100 * time.Millisecond)
			for _, x := range circle {
				if split := x.split.Load(); split != nil {
					s.errorf("%s has the split %+v, want none", x.name, split)
				}
			}
		}
		a.callInLoop(forever, func(lp *loop) {
			if !lp.side.HasFailedLinkTo(b.name) {
				s.errorf("%s does not know that its link to %s has failed", a.name, b.name)
			}
		})
		if alarms := s.receivedPerNode(control.KindAlarm, time.Second); alarms != 0 {
			s.errorf("a node gets %.1f alarms a second while the link stays down, want none", alarms)
		}
	})
}

// Usage reports and the roster need to know that a process has exited, and is not behind a network partition.
func TestNonNeighborsSeeAnExit(t *testing.T) {
	amongNeighbors(t, 12, func(s *sim, circle []*simNode) {
		s.crash(circle[0], false)
		time.Sleep(3 * time.Second)
		for _, x := range circle[1:] {
			if !x.SawExit(circle[0].start) {
				s.errorf("%s has not seen %s exit", x.name, circle[0].name)
			}
		}
	})
}
