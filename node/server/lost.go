package server

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/state/facts"
)

// lossFaults reports the members that were removed after a crash, unless an operator has removed them too.
func (s *Server) lossFaults(time.Time) (findings []health.Finding) {
	for _, m := range s.node.LostMembers() {
		if s.manager.State().Facts.ForgottenAt(m.Name).After(time.Unix(0, int64(m.StartID))) {
			continue
		}
		text := fmt.Sprintf("The cluster has shrunk from %d nodes to %d: %s stopped responding at %s, and was removed. "+
			"Restart or replace it. If the smaller cluster is intended, run: stint forget %[3]s",
			m.Before, m.Now, m.Name, m.DiedAt.UTC().Format("2006-01-02 15:04 UTC"))
		findings = append(findings, health.LostMember.Holds(text).Of(m.Name))
	}
	return findings
}

// acknowledgeLoss ends that report. The other nodes follow with their next sync, so that nobody waits for the dead.
func (s *Server) acknowledgeLoss(member string) {
	now := time.Now()
	r := facts.NewForgotten(member, now.Add(health.LostMember.ClearsAfter))
	if _, err := s.manager.State().Put(now, r); err != nil {
		s.logger("admin").Warn("cannot record the removal of a member", "member", member, "error", err)
	}
}
