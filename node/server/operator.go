package server

import (
	"context"
	"errors"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/events/notify"
	"github.com/stint-limiter/stint/node/internal/health/diagnose"
	"github.com/stint-limiter/stint/node/internal/health/markers"
	"github.com/stint-limiter/stint/node/internal/health/status"
	"github.com/stint-limiter/stint/node/internal/policies/fetched"
	"github.com/stint-limiter/stint/node/internal/portal"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/customers"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/denialservice"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/node/internal/usage/senders"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file wires overrides, usage, events and policies, and exports what they offer.

var (
	_ lifetime.Node         = (*Server)(nil)
	_ lifetime.IncidentSink = (*Server)(nil)
)

// Denied reports whether the node knows locally that a request is denied. See transport.Denier.
func (s *Server) Denied(r *transport.Request) bool {
	saved := s.checker.SaveLimits(r)
	isDenied := s.checker.Denied(r)
	enforce.RestoreLimits(r, saved, isDenied)
	return isDenied
}

// Record receives the final record of a request from one of Stint's integrations. It is not for
// other programs, and may change in any release.
func (s *Server) Record(r *lifetime.Record) { s.checker.Record(r) }

// RecordIncident receives an incident from one of Stint's integrations. It is not for other programs,
// and may change in any release.
func (s *Server) RecordIncident(in lifetime.Incident) { s.checker.RecordIncident(in) }

// Running counts the requests that Stint's integrations have yet to record. It is not for other
// programs, and may change in any release.
func (s *Server) Running(delta int) { s.checker.Running(delta) }

// Witness lets the middleware on an embedded node see the markers of stint verify.
func (s *Server) Witness() setupcheck.Witness { return s.checker.Witness() }

func (s *Server) markers() *markers.Service {
	return &markers.Service{Name: s.c.Name, Board: s.checker.Board, Query: s.node.Query, LivePeers: s.manager.LivePeers}
}

// Blocks reports whether a block applies to one of the checks. See transport.BlockWatcher.
func (s *Server) Blocks(checks []transport.Check) bool { return s.checker.Blocks(checks) }

// WatchBlocks lets the middleware end the streams of blocked callers. See transport.BlockWatcher.
func (s *Server) WatchBlocks(changed func()) (stop func()) { return s.checker.WatchBlocks(changed) }

// Usage returns the cluster's traffic in the last minute, the status of each node, and the names of
// the nodes that did not respond.
func (s *Server) Usage(ctx context.Context) adminapi.Usage { return s.status.Usage(ctx, nil) }

// These are the types of the query and the result of [Server.History].
type (
	HistoryQuery   = usagehistory.Query
	HistoryResult  = usagehistory.Result
	HistoryPeriod  = usagehistory.ResultPeriod
	HistoryRow     = usagehistory.Row
	HistoryGap     = usagehistory.Gap
	HistoryGapSize = usagehistory.GapSize
	HistoryUnit    = usagehistory.Unit
)

// The units of HistoryQuery.Unit.
const (
	HistoryMinute = usagehistory.Minute
	HistoryHour   = usagehistory.Hour
	HistoryDay    = usagehistory.Day
	HistoryMonth  = usagehistory.Month
)

// History queries the usage history of all members. If the query is invalid, or its period cannot be
// given exactly, the result's Failed field has the error.
func (s *Server) History(ctx context.Context, q *HistoryQuery) HistoryResult {
	return s.history.Query(ctx, q)
}

// loadOperatorState loads the overrides, blocks, pushed policies and pending webhook events.
func (s *Server) loadOperatorState(startID uint64) (err error) {
	c := &s.c
	s.manager, err = manage.New(manage.Config{
		HashKey:     s.directory.HashKey,
		Name:        c.Name,
		StartID:     startID,
		Data:        c.Data,
		Directory:   s.directory,
		HashKeyName: s.directory.HashKeyName(),
		Policies:    s.policies,
		IsUnchecked: s.isDataUnchecked, IsMergingWith: s.isMergingWith,
		Changed: s.blockWatchers.Notify,
		Log:     s.logger("steering"),
	})
	if err == nil {
		err = s.checkStoredHashes()
	}
	if err != nil {
		return err
	}
	records := s.manager.State()
	s.directory.Table, s.directory.Facts = records.Overrides, records.Facts
	s.directory.Policies = s.policies.All
	s.policies.Follow(records.Pushes.Snapshot)
	s.policies.WaitForKeys()
	s.denialStore = denials.NewStore(startID, s.stateBudget.DenialBytes(), time.Now())
	// What the node starts with is never rejected, so the budget applies only from here on.
	s.stateBudget.Track(resources.StateUsers{
		Changes:   []func() int64{records.Bytes, s.policies.Bytes, s.tables.Bytes},
		Overrides: records.Overrides.TotalBytes,
		Caches:    []func() int64{s.tokens.Cache.Bytes, s.regionBytes, s.denialStore.Bytes},
	})
	records.Overrides.SetBudget(s.stateBudget.AdmitOverride, s.stateBudget.Free)
	records.Pushes.SetFreeBytes(s.stateBudget.Free)
	s.policies.SetBudget(s.stateBudget)
	s.notifier = notify.New(notify.Config{
		Self:               eventqueue.Member{Name: c.Name, StartID: startID},
		Data:               c.Data,
		Private:            c.NotifyPrivate,
		Policies:           s.policies,
		CertificateWarning: func(now time.Time) string { return diagnose.CertificateWarning(s.cert, c.TLSCert, now) },
		Log:                s.logger("notices"),
	})
	return nil
}

// followPolicies tells the node of the active policies.
func (s *Server) followPolicies(digests []peer.PolicyDigest) {
	s.node.SetPolicies(digests)
	if secrets := policy.SharedSecretsOf(s.policies.All()); len(secrets) > 0 {
		s.node.SetSharedSecrets(secrets.Conceal)
	} else {
		s.node.SetSharedSecrets(nil)
	}
}

// startChecker wraps the node in the checker that integrations call, and that records their usage.
func (s *Server) startChecker() {
	c := &s.c
	s.usage = usage.NewRecorder(time.Now(), usagehistory.Capacity(c.UsageKeys).Customers).DroppingFirst(s.limitsLogins)
	var collector *charges.Collector
	if s.regions != nil {
		collector = s.regions.Collector()
	}
	s.checker = enforce.New(enforce.Config{
		Node:       s.node,
		Regions:    collector,
		Directory:  s.directory,
		Usage:      s.usage,
		Denials:    s.denialStore,
		Notifier:   s.notifier,
		Watchers:   &s.blockWatchers,
		LogDenials: c.LogDenials,
		Log:        s.logger("usage"),
	})
}

func (s *Server) startHistory() {
	c := &s.c
	var otherRegions func(context.Context) []historyservice.Region
	if s.regions != nil {
		otherRegions = s.regions.Usage
	}
	replicas := c.Replicas
	if c.NoReplication {
		replicas = 0
	}
	s.history = historyservice.Start(historyservice.Config{
		Name:         c.Name,
		Node:         s.node,
		Tasks:        s.tasks,
		Recorder:     s.usage,
		Keys:         c.UsageKeys,
		Replicas:     replicas,
		Data:         c.Data,
		MaxInMemory:  s.watch.MaxUsageFile(),
		Overlapping:  s.dataWatch.Overlapping,
		Files:        s.dataDir.Memory,
		LivePeers:    s.manager.LivePeers,
		Customers:    s.activeCustomers,
		LimitsLogins: s.limitsLogins,
		AcceptedGaps: s.manager.State().Facts.AcceptedGaps,
		Region:       c.Region,
		OtherRegions: otherRegions,
		Memberships:  s.manager.State().Facts.Memberships,
		Log:          s.logger("usage"),
	})
	s.checker.OnOutage = s.history.RecordOutage
}

func (s *Server) startDenials() {
	c := &s.c
	s.denials = denialservice.Start(denialservice.Config{
		Name:       c.Name,
		Store:      s.denialStore,
		Data:       c.Data,
		Replicates: !c.NoReplication,
		View:       s.node.Gossip().View,
		Query:      s.node.Query,
		Tasks:      s.tasks,
		Log:        s.logger("usage"),
	})
}

// activeCustomers implements usagehistory.Config.Customers.
func (s *Server) activeCustomers() usagehistory.Customers { return customers.Lookup(s.policies.All()) }

func (s *Server) limitsLogins(r usage.Rule) bool {
	return customers.Lookup(s.policies.All()).LimitsLogins(r)
}

func (s *Server) newReporter() *status.Reporter {
	sampler := new(senders.Sampler)
	s.policies.SampleSenders(sampler)
	return &status.Reporter{
		Name:                s.c.Name,
		Node:                s.node,
		Recorder:            s.usage,
		Senders:             sampler,
		Targets:             s.checker.Targets(),
		Policies:            s.policies,
		Faults:              s.faults,
		LivePeers:           s.manager.LivePeers,
		Sent:                s.sent,
		IsHistoryReplicated: s.history.IsReplicated,
	}
}

// certificateStats returns when the certificate expires, whether that is soon, and whether the last
// reload of the certificate or of the backends' CAs failed. Without a certificate the time is zero.
func (s *Server) certificateStats() (end time.Time, soon, refused bool) {
	end, soon = s.cert.Expiry(time.Now())
	return end, soon, s.cert.Failed() || (s.clients.proxy != nil && s.clients.proxy.ReloadFailed())
}

// handlePeerQueries must be called before the peer port is served.
func (s *Server) handlePeerQueries() {
	s.manager.HandleQueries(s.peers)
	s.keys.HandleQueries(s.peers)
	fetched.HandleTableQueries(s.peers, s.tables)
	s.peers.HandleQuery(peer.QueryShrink, peerjson.Handler(maxShrinkValues, s.acceptOwnShrink))
	s.peers.HandleQuery(peer.QueryUnsettled, peerjson.Handler(maxUnsettledValues, s.overtime.countUnsettled))
	s.status.HandleQueries(s.peers)
	s.markers().HandleQueries(s.peers)
	s.history.HandleQueries(s.peers)
	s.denials.HandleQueries(s.peers)
	if s.regions != nil {
		s.regions.HandleQueries(s.peers)
	}
	s.peers.HandleQuery(peer.QueryTickets, func(_ peer.Member, query []byte) ([]byte, error) { return s.doors.begin.HandleQuery(query) })
	s.peers.HandleQuery(peer.QueryEvents, peerjson.Handler(eventqueue.MaxValues, s.notifier.HandleRequest))
}

func (s *Server) newPortalBackend() *portal.Backend {
	return &portal.Backend{
		BaseURL:       s.c.CustomerPages,
		Sealer:        s.auth,
		Node:          s.node,
		MayBeOutdated: s.mayBeOutdated,
		Manager:       s.manager,
		Directory:     s.directory,
		Policies:      s.policies.All,
		Callers:       s.doors.callers,
	}
}

// mayBeOutdated reports whether the node may have missed changes while it was down: it has yet to synchronize, or it
// serves without having met any of the members that it expects.
func (s *Server) mayBeOutdated() bool {
	return !s.c.NoNetwork && (!s.manager.Synchronized() || s.node.HasMissedItsCluster())
}

// openPortal creates the door for customer pages, if they are enabled.
func (s *Server) openPortal() {
	if s.c.CustomerPages == "" {
		return
	}
	s.portal = s.newPortalBackend()
	s.doors.portal = portal.New(portal.Config{
		Sealer:     s.auth,
		LinkTime:   s.manager.Now,
		Revocation: s.directory.Revocation,
		Epoch:      s.portal.Epoch,
		Limits:     s.portal.Limits,
		Labels:     s.portal.Labels,
		History:    s.History,
		Customers:  func() customers.Lookup { return s.policies.All() },
		Export:     s.history.Export,
		Log:        s.logger("doors"),
	})
}

// portalLink returns a link to the page of a customer's key.
func (s *Server) portalLink(key string, ends time.Time) (string, error) {
	if s.portal == nil {
		return "", errors.New("customer pages are disabled: start the nodes with --customer-pages URL")
	}
	return s.portal.NewLink(key, ends)
}
