package regions

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// Each region tells its group since when it serves, so that reports miss its usage even if none of its nodes is left.

// recordMembership records the region's first start, and its return after it was retired.
func (s *Service) recordMembership() {
	if !wait.Until(s.running, sendInterval, s.hasStarted) {
		return
	}
	region, known := s.config.Region, s.config.Manager.State().Facts
	if _, isKnown := known.Memberships()[region]; !isKnown {
		s.recordJoin(time.Now())
	}
	hasFirstDay := false
	wait.Until(s.running, heartbeatInterval, func() bool {
		isRetired := known.IsRetired(region) && !known.Memberships()[region].Retired.IsZero()
		switch {
		case isRetired && slices.ContainsFunc(s.links, (*link).isConnected):
			s.recordJoin(time.Now())
		case !isRetired && !hasFirstDay:
			hasFirstDay = s.recordFirstDay()
		}
		return false
	})
}

// recordFirstDay adds the time in which the cluster has served before it was a region. It returns false until
// all nodes respond with their usage history.
func (s *Service) recordFirstDay() bool {
	since, isKnown := s.history.Since(s.running)
	if !isKnown || since == 0 {
		return false
	}
	if since < s.config.Manager.State().Facts.Memberships()[s.config.Region].Joined.Unix() {
		s.recordJoin(time.Unix(since, 0))
	}
	return true
}

func (s *Service) recordJoin(since time.Time) {
	if _, err := s.config.Manager.Write(facts.NewJoin(s.config.Region, s.ownRun(), since)); err != nil {
		s.config.Log.Error("cannot record that the region has joined", "error", err)
	}
}
