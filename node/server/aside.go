package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/overrides"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// This file tells the operator what a merge of two sides has set aside, and applies it on request.

// planAside returns what the node must give up for a verdict.
func (s *Server) planAside(verdict *members.SetAsideError) datadir.Aside {
	a := datadir.Aside{
		KeepsCounters: !verdict.HasOtherHashKey && !(verdict.IsForeign && s.dataDir.HasLeftEstablishedCluster()),
		KeepsPast:     !verdict.IsForeign,
		Origin:        verdict.Cluster,
	}
	var parts []string
	for _, r := range s.manager.Table().Rules(time.Now()) {
		parts = append(parts, describeRule(&r))
	}
	if len(parts) > 0 {
		parts = []string{textlist.Join(parts, maxRulesNamed, ", ")}
	}
	if verdict.IsForeign && s.manager.HasChanges() {
		parts = append(parts, "any blocks")
	}
	if verdict.IsForeign {
		parts = append(parts, "its usage")
	}
	if !a.KeepsCounters {
		parts = append(parts, "its counters")
	}
	a.Contents = strings.Join(parts, "; ")
	return a
}

// keepYieldedBlocks waits for the cluster's blocks, so that it shortens none.
func (s *Server) keepYieldedBlocks() {
	yielded := s.dataDir.Yielded
	if yielded.Overrides == "" {
		return
	}
	err := s.manager.KeepUnopposed(yielded.Overrides)
	if err == nil && yielded.IsAll {
		err = os.RemoveAll(filepath.Dir(yielded.Overrides))
	}
	if err != nil {
		s.log.Error("cannot keep the blocks among the files that were set aside", "error", err)
	}
}

const maxRulesNamed = 5

// describeRule names no caller, because health needs no token.
func describeRule(r *overrides.Record) string {
	if r.Kind == overrides.Override {
		return "an override to " + command.Describe(r)
	}
	return command.Describe(r)
}

// applyAside adds files that were set aside to the cluster's data.
func (s *Server) applyAside(files datadir.ToApply) error {
	for _, name := range files.Usage {
		if err := s.history.Import(files.Dir, name); err != nil {
			return err
		}
	}
	if files.Overrides != "" {
		if err := s.manager.ApplyFile(s.tasks.Running, files.Overrides); err != nil {
			return err
		}
	}
	s.log.Info("applied the files that were set aside")
	return s.manager.SaveNow()
}

// reportOverruledFor is how long health names the overrides that this node has overruled.
const reportOverruledFor = 24 * time.Hour

// prevail implements members.Config.Prevail.
func (s *Server) prevail() {
	s.prevailedAt.Store(new(time.Now()))
	s.manager.Table().Prevail(time.Now())
}

// overruledFaults reports the changes that the other side of a merge has made, and that do not apply.
func (s *Server) overruledFaults(now time.Time) (findings []health.Finding) {
	for _, p := range s.manager.Table().OverruledPushes(now) {
		text := fmt.Sprintf("Push %d was made on nodes that have since merged with others, whose policies apply. "+
			"To apply it, run: stint policy rollback %[1]d. Otherwise this warning ends after a day.", p.Push)
		findings = append(findings, health.SetAside.Holds(text).Of(fmt.Sprint("push ", p.Push)))
	}
	at, overruled := s.prevailedAt.Load(), s.manager.Table().Overruled()
	if at == nil || len(overruled) == 0 || now.Sub(*at) > reportOverruledFor {
		return findings
	}
	var parts []string
	for _, r := range overruled {
		parts = append(parts, describeRule(&r))
	}
	text := fmt.Sprintf("This node has joined nodes that had hardly served, and has removed what was set there: %s. "+
		"Its log has the callers. To apply a change, make it again. This warning ends after a day.", textlist.Join(parts, maxRulesNamed, ", "))
	return append(findings, health.SetAside.Holds(text).Of("overrides"))
}
