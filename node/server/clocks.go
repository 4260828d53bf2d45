package server

import "time"

// watchClocks limits the harm of a wrong clock. Blocks and overrides follow the cluster's, and usage reports get a gap.
func (s *Server) watchClocks() {
	if s.members == nil {
		return
	}
	s.tasks.Every(time.Second, func() {
		if ahead, known := s.members.AheadOfCluster(); known {
			s.manager.State().SetClockAhead(ahead)
		}
		skew, _ := s.members.ClockSkew()
		s.history.RecordSkew(time.Now(), skew)
	})
}
