package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/sys/acceptqueue"
	"github.com/stint-limiter/stint/node/internal/sys/ownhost"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/server/httpserver"
)

// open serves the ports.
func (s *Server) open() {
	s.handlePeerQueries()
	s.clients.checks = httpserver.New(withRegionRoutes(s.regions, httpserver.Config{
		Routes:       s.doors.routes(),
		Below:        s.doors.below(),
		Screen:       s.doors.auth.Screen,
		MaxBody:      int(s.c.MaxBody),
		Guard:        s.access.guards[resources.Checks].Check,
		Outsiders:    s.access.guards[resources.Checks],
		Unauthorized: s.doors.reportUnauthorized,
		IdleTimeout:  s.c.IdleTimeout,
		Log:          s.logger("doors"),
		Connections:  s.budgets.Of(resources.Checks, resources.Connections),
		Bodies:       s.budgets.Of(resources.Checks, resources.Messages),
	}))
	s.admin = admin.NewServer(admin.Config{
		Node:           s.node,
		Guard:          s.access.guards[resources.Admin],
		Markers:        s.markers(),
		Faults:         s.faults,
		Programs:       s.programs,
		OpenPorts:      s.access.describeOpen(),
		Metrics:        s.metricsHandler(),
		Callers:        s.doors.callers,
		Override:       s.checker.Override,
		Hash:           s.directory.Hash,
		Regions:        s.regionStatus,
		CompareRegions: func(ctx context.Context) []adminapi.RegionComparison { return s.regions.Compare(ctx) },
		Memberships:    s.manager.State().Facts.Memberships,
		Policies:       s.policies.All,
		RefreshTables:  s.refreshTables,
		Store:          s.manager,
		PortalLink:     s.portalLink,
		Persistent:     s.c.Data != "",
		Backup:         s.backUp,
		MissingSince:   s.notifier.MissingSince,
		Forgotten:      s.acknowledgeLoss,
		TestWebhooks:   s.notifier.Test,
		Usage:          s.status.Usage,
		Live:           s.status.Live,
		Rules:          s.status.Rules,
		Denials:        s.denials.Search,
		History:        s.History,
		ExportHistory:  s.history.Export,
		Log:            s.logger("admin"),
		Requests:       s.budgets.Of(resources.Admin, resources.Requests),
		Messages:       s.budgets.Of(resources.Admin, resources.Messages),
		LoadCapacity:   s.stateBudget.LoadCapacity,
	})
	if s.c.TLSClientCA != "" {
		s.admin.Handler = admin.RequireClientCertificate(s.admin.Handler)
	}
	if s.cert != nil {
		s.tasks.Go(func() { s.cert.Watch(s.tasks.Running) })
	}
	checksPort, peerPort, adminPort := s.listeners.take(resources.Checks), s.listeners.take(resources.Peers), s.listeners.take(resources.Admin)
	s.serve("checks", func() error {
		s.awaitStartup()
		return s.clients.checks.Serve(s.cert.Listen(acceptqueue.Listen(checksPort, s.cert != nil), resources.Checks))
	})
	if s.c.GRPC {
		s.openGRPC(s.listeners.take(resources.GRPC))
	}
	if s.c.RESP {
		s.openRESP(s.listeners.take(resources.RESP))
	}
	s.serve("peers", func() error {
		port := peerPort
		if s.c.hasOnlyLocalPeers() {
			port = ownhost.Listen(port)
		}
		return s.peers.Serve(port)
	})
	s.serve("admin", func() error {
		port := adminPort
		if s.c.Proxy != nil {
			port = s.c.Proxy.SkipProxyHeaders(port)
		}
		limited := budget.Listen(port, s.budgets.Of(resources.Admin, resources.Connections))
		if err := s.admin.Serve(s.cert.Listen(limited, resources.Admin)); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	s.tasks.Go(func() {
		select {
		case err, ok := <-s.members.Fatal():
			if ok && err != nil {
				s.failed <- s.prepareRestart(err)
			}
		case <-s.tasks.Running.Done():
		}
	})
	gossip := &dataGossip{c: &s.c, members: s.members, node: s.node, manager: s.manager, history: s.history}
	s.tasks.Go(func() { gossip.run(s.tasks.Running, len(s.seeds) == 0) })
	s.tasks.Go(s.warnOfMissingJoin)
}

// maxStartupWait, times Config.Patience, is how long the first clients wait for the node to start.
const maxStartupWait = 500 * time.Millisecond

// awaitStartup waits briefly until the node can decide. Meanwhile clients wait in the accept queue.
// A load balancer that ignores /readyz sends requests as soon as the port is open, and all of them
// would get the failure mode.
func (s *Server) awaitStartup() {
	ctx, cancel := context.WithTimeout(s.tasks.Running, time.Duration(float64(maxStartupWait)*s.c.Patience))
	defer cancel()
	wait.Until(ctx, pollInterval, s.hasStarted)
}

func (s *Server) hasStarted() bool { return s.node.Phase() != node.Starting }

// serve runs one of the servers in the background. An error from it is fatal.
func (s *Server) serve(what string, f func() error) {
	s.tasks.Go(func() {
		if err := f(); err != nil {
			s.failed <- fmt.Errorf("serve %s: %w", what, err)
		}
	})
}
