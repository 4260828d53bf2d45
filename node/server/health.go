package server

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/health/diagnose"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/transport/budget"
)

// This file connects the node's components to its account of health.

// watchHealth must be called after all components exist, and before a port is served.
func (s *Server) watchHealth() {
	s.health = health.NewAccount(s.logger("health"))
	s.health.Watch(
		s.nodeFaults,
		s.saveFaults,
		s.lossFaults,
		s.dataWatch.Faults,
		s.sides.overruledFaults,
		s.sides.takenOverFaults,
		func(time.Time) []health.Finding { return diagnose.Provisional(s.node.Gossip().View()) },
		func(time.Time) []health.Finding { return diagnose.Regions(s.regionStatus()) },
		func(time.Time) []health.Finding { return diagnose.Backends(s.clients.proxyStats()) },
		s.policyFaults,
		s.reloadFaults,
		s.doors.refusalFaults,
		s.budgetFaults,
		s.stateFaults,
		func(time.Time) []health.Finding { return diagnose.AssumedCosts(s.history.CostFaults()) },
		func(now time.Time) []health.Finding { return diagnose.UsageKeys(s.history.Overflow(), now) },
		func(now time.Time) []health.Finding { return diagnose.Certificate(s.cert, s.c.TLSCert, now) },
	)
	s.tasks.Every(health.PollEvery, func() { s.faults() })
}

// faults is what every view of health shows.
func (s *Server) faults() []health.Fault { return s.health.Faults(time.Now()) }

// nodeFaults has all findings that need the node's stats, because each call for those waits for its loop.
func (s *Server) nodeFaults(time.Time) []health.Finding {
	stats := s.node.Stats()
	cluster := diagnose.Cluster{
		Stats:          &stats,
		View:           s.node.Gossip().View(),
		Ring:           s.node.Ring(),
		Policies:       s.node.PolicyReport(),
		ClockSkew:      s.node.ClockSkew(),
		ExpectsOthers:  s.node.Ready() && !s.node.Gossip().Alone(),
		IsIncompatible: s.node.Incompatible,
	}
	totals := diagnose.Totals{Stats: &stats, History: s.history.Stats(), AccessLogDropped: s.telemetry.stats().AccessLog["dropped"]}
	if s.c.LogDropped != nil {
		totals.LogDropped = s.c.LogDropped()
	}
	results, _ := s.notifier.Counts()
	for _, n := range results {
		totals.EventsLost += n["undelivered"] + n["dropped"]
	}
	return slices.Concat(s.node.Warnings(), cluster.Findings(), totals.Findings())
}

// saveFaults returns what keeps the node's state from the disk.
func (s *Server) saveFaults(time.Time) []health.Finding {
	switch {
	case s.c.DataFailure != nil:
		return []health.Finding{diagnose.NoDataDirectory(s.c.DataFailure)}
	case s.c.Data == "":
		return nil
	}
	return diagnose.Saves(s.parts.Stores())
}

// policyFaults returns what keeps the policy files or an operator's changes from applying as written.
func (s *Server) policyFaults(now time.Time) []health.Finding {
	policies := s.policies.All()
	findings := slices.Concat(
		diagnose.Tokens(policies),
		diagnose.Tables(policies, now),
		diagnose.Costs(policies, now),
		diagnose.Attributes(policies, now),
		diagnose.Setup(&s.checker.Board.Traffic, policies, now),
		command.ShadowFaults(s.manager, policies),
		diagnose.SentRules(s.sent.Rules, now),
		s.unmatched.Faults(s.manager, policies, s.programs, now),
	)
	if text := s.policies.IgnoredEdit(); text != "" {
		findings = append(findings, health.Pushed.Holds(text))
	}
	if text := s.policies.MissingDefault(); text != "" {
		findings = append(findings, health.DefaultPolicy.Advises(text))
	}
	if s.policies.Running().Refused != "" { // the reason can quote the policy, and health needs no token
		text := "This node has rejected the latest policy push, and applies its previous policies or its own files. " +
			"stint members has the reason. Get the files with stint policy pushed --out DIR, correct them, and push them again."
		findings = append(findings, health.Pushed.Holds(text))
	}
	return findings
}

// reloadFaults has a finding for each kind of files whose last reload has failed.
func (s *Server) reloadFaults(time.Time) (findings []health.Finding) {
	add := func(files string, hasFailed bool) {
		if hasFailed {
			text := fmt.Sprintf("%s failed to reload its %s. The previous version stays active. See the log for the error.", s.c.Name, files)
			findings = append(findings, health.Reload.Holds(text).Of(files))
		}
	}
	_, _, hasTLSFailed := s.certificateStats()
	add("policy files", s.policies.Failed())
	add("token file", s.access.tokens.Failed())
	add("TLS files", hasTLSFailed)
	return findings
}

// budgetFaults returns a fault for each budget that has refused something.
func (s *Server) budgetFaults(now time.Time) []health.Finding {
	derived := []*budget.Share{s.doors.begin.Tickets()}
	if s.doors.proc != nil {
		derived = append(derived, s.doors.proc.Streams(), s.doors.proc.Uploads())
	}
	return diagnose.Budgets(s.watch.Refusals(now, derived...), s.node.WasShortOfCPU)
}

// stateFaults warns before an operator's changes are refused.
func (s *Server) stateFaults(time.Time) []health.Finding {
	if text := cmp.Or(s.stateBudget.Shortage(), s.manager.State().Overrides.Shortage(resources.NearlyFullPercent)); text != "" {
		return []health.Finding{health.Budget.Holds(text).Of(resources.StateShare)}
	}
	return nil
}
