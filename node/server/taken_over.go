package server

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A node that joins may bring rules into a cluster that serves already. That is right for a single node that grows,
// and wrong for a machine that was only tried. Only the operator can tell, so health names those rules.

const (
	// reportTakenOverFor is short, because nothing else ends the warning if the rules are wanted.
	reportTakenOverFor = time.Hour
	// deliveryTime is how long a change at another member may be under way.
	deliveryTime = 2 * time.Second
)

// A takenOver describes a merge that may have brought rules. It is immutable.
type takenOver struct {
	from string // the node that has joined
	at   time.Time
	own  []int64 // the stamps of the rules that this node had before, in order
}

// noteTakeOver implements members.Config.TakeOver.
func (s *sideMerger) noteTakeOver(from string) {
	if !s.manager.Synchronized() { // the rules that arrive now may be those of its own cluster
		return
	}
	t := &takenOver{from: from, at: time.Now()}
	for _, rule := range s.manager.State().Rules(t.at) {
		t.own = append(t.own, rule.Meta().Stamp)
	}
	if len(s.broughtRules(t.at)) == 0 { // otherwise the next node of the same side would end the warning
		s.takenOver.Store(t)
	}
}

// broughtRules returns the active rules that have come with the last merge, if that was recent.
func (s *sideMerger) broughtRules(now time.Time) []replica.Rule {
	t := s.takenOver.Load()
	if t == nil || now.Sub(t.at) > reportTakenOverFor {
		return nil
	}
	return slices.DeleteFunc(s.manager.State().Rules(now), func(rule replica.Rule) bool {
		_, wasOwn := slices.BinarySearch(t.own, rule.Meta().Stamp)
		return wasOwn || rule.Meta().Stamp > t.at.Add(-deliveryTime).UnixMilli()
	})
}

func (s *sideMerger) takenOverFaults(now time.Time) []health.Finding {
	brought := s.broughtRules(now)
	if len(brought) == 0 {
		return nil
	}
	text := fmt.Sprintf("%s has joined, and what was set there now applies to all nodes: %s.", s.takenOver.Load().from, describeRules(brought))
	return []health.Finding{health.TakenOver.Advises(text)}
}
