package server

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/state/facts"
)

// The nodes carry hits over from the counters that release 0.12.0 has named. A node that joins later has met neither that
// release nor its snapshots, so the members share when those names were last in use.

const (
	formerNamesPoll = time.Second
	// formerNamesRenewal is how often the record is written while the names are in use.
	formerNamesRenewal = 10 * time.Minute
)

// followFormerNames tells the node what the members know, and the members what the node knows.
func (s *Server) followFormerNames() {
	state, now := s.manager.State(), time.Now()
	at := state.Facts.FormerNamesAt()
	needsRenewal := s.node.UsesFormerNames() && now.Sub(at) > formerNamesRenewal/2
	isNews := needsRenewal || at.Before(s.node.FormerNamesUsedAt())
	if isNews {
		at = now
	}
	if !at.IsZero() {
		s.node.ExpectFormerCounters(s.node.Clock().Now().Add(at.Add(formerNamesRenewal).Sub(now)))
	}
	if isNews && s.manager.Synchronized() { // until then, the cluster may have the record
		if _, err := state.Put(s.manager.Now(), facts.NewFormerNames()); err != nil {
			s.log.Warn("cannot record the upgrade of the counters", "error", err)
		}
	}
	s.node.SetCarryRound(uint64(state.Facts.FormerNamesAt().UnixMilli()))
}
