package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/operator/enforce"
	"github.com/stint-limiter/stint/node/internal/operator/historyservice"
	"github.com/stint-limiter/stint/node/internal/operator/keystore"
	"github.com/stint-limiter/stint/node/internal/operator/manage"
	"github.com/stint-limiter/stint/node/internal/operator/notify"
	"github.com/stint-limiter/stint/node/internal/operator/policyset"
	"github.com/stint-limiter/stint/node/internal/operator/portal"
	"github.com/stint-limiter/stint/node/internal/operator/status"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/node/internal/regions"
	"github.com/stint-limiter/stint/node/internal/sys/acceptqueue"
	"github.com/stint-limiter/stint/node/internal/sys/certificate"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/grpcserver"
	"github.com/stint-limiter/stint/transport/httpserver"
	"github.com/stint-limiter/stint/transport/peer"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/tables"
	"github.com/stint-limiter/stint/transport/proxy"
	"github.com/stint-limiter/stint/transport/resp"
)

// A Server is a running node with all its listeners. It implements transport.Checker, so you can
// build your own integration on it.
type Server struct {
	c   Config
	log *slog.Logger
	// startID identifies this run of the node.
	startID uint64

	clock       *transport.Clock
	limits      *transport.LimitCache
	policies    *policyset.Set
	tokens      *policyset.Tokens
	keys        *keystore.Keeper
	tables      *tables.Keeper
	doors       *doorSet
	node        *node.Node
	manager     *manage.Manager
	directory   *enforce.Directory
	notifier    *notify.Notifier
	access      *accessSet
	checker     *enforce.Checker // the node with overrides and blocks applied
	usage       *usage.Recorder
	history     *historyservice.Service
	status      *status.Reporter
	portal      *portal.Backend  // nil without Config.CustomerPages
	regions     *regions.Service // nil without Config.Regions
	telemetry   *telemetry
	budgets     resources.Shares
	stateBudget *resources.State
	watch       *resources.Watch
	cert        *certificate.Certificate // nil without TLS

	// Nil with Config.NoNetwork.
	members *members.Members
	checks  *httpserver.Server
	resp    *resp.Server // nil without Config.RESP
	peers   *peer.Server
	auth    *peer.Auth // nil without a secret
	admin   *http.Server
	proxy   *proxy.Proxy       // nil without Config.Proxy
	grpc    *grpcserver.Server // nil without Config.GRPC

	saving sync.WaitGroup // the last save of the usage history
	// unsavedUsage is why that save or the handover failed. It is valid after Stop.
	unsavedUsage error
	secrets      sync.Mutex // protects c.Secret and c.AcceptSecret

	tablesStarted sync.Once
	blockWatchers enforce.BlockWatchers

	failed  chan error      // receives fatal errors
	running context.Context // until Stop
	end     context.CancelFunc
}

// Start starts a node. Before it contacts any peer, it validates the settings and policies, loads
// the stored counters and binds the ports. Then it joins the cluster, and finally it serves
// clients. It returns before the node holds any partition; see [Server.WaitReady].
// With [Config.NoNetwork] it waits until the node is ready.
//
// An invalid setting returns an error that wraps [ErrConfig]. Invalid policy files return a
// [*PolicyError].
func Start(c Config) (_ *Server, err error) {
	if err := c.fill(); err != nil {
		return nil, err
	}
	if err := c.tryProxyPort(); err != nil {
		return nil, err
	}
	seeds, err := c.seeds()
	if err != nil {
		return nil, err
	}
	s := &Server{c: c, log: c.Log, clock: transport.NewClock(), limits: transport.NewLimitCache(), failed: make(chan error, 4)}
	s.running, s.end = context.WithCancel(context.Background())
	override := func(c *transport.Check) { s.checker.Override(c) }
	s.directory = &enforce.Directory{HashKey: c.HashKey} // loadOperatorState completes it
	s.policies, err = policyset.New(c.Policies, c.HashKey, override, s.directory, c.Proxy != nil, c.Log, c.InlinePolicies...)
	if err != nil {
		return nil, err
	}
	s.access, err = c.newAccess()
	if err != nil {
		return nil, err
	}
	s.cert, err = c.openCertificate()
	if err != nil {
		return nil, err
	}
	regionSettings, err := c.readRegions()
	if err != nil {
		return nil, err
	}
	if c.Data != "" {
		if err := c.reserveData(); err != nil {
			return nil, err
		}
		defer func() {
			if err != nil {
				snapshot.Release(c.Data, c.Name)
			}
		}()
	}
	s.telemetry, err = c.newTelemetry()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = s.telemetry.close() // nothing was logged
		}
	}()
	watch := resources.NewWatch(&resources.Config{
		Open:           c.isOpen,
		MaxBody:        c.MaxBody,
		MaxEntries:     c.MaxLines,
		TLS:            s.cert != nil,
		ExtraUsageKeys: c.UsageKeys - DefaultUsageKeys,
		TelemetryBytes: s.telemetry.reservedBytes(),
		OwnsProcess:    c.OwnsProcess,
		Log:            c.Log,
	})
	s.budgets, s.stateBudget, s.watch = watch.Shares, watch.State, watch
	var ports listeners
	if !c.NoNetwork {
		ports, err = c.listen()
		if err != nil {
			return nil, err
		}
		s.access.warn(c.Log)
		c.logPublicHashKey()
	}
	s.startTokens()
	s.openTables()
	if err := s.startNode(seeds, watch.MaxEntries()); err != nil {
		s.tokens.Close()
		s.tables.Close()
		ports.close()
		return nil, err
	}
	s.policies.Subscribe(s.node.SetPolicies)
	s.joinRegions(regionSettings)
	s.startChecker()
	s.doors = newDoors(door.Config{
		Checker:     s.checker,
		Policies:    s.policies.All,
		Clock:       s.clock,
		FailureMode: c.FailureMode,
		Log:         s.logger("doors"),
		MaxBody:     c.MaxBody,
	}, s.node.Missing, s.budgets.Of(resources.Checks, resources.Connections), s.telemetry)
	s.openTickets()
	if c.GRPC {
		s.doors.openGRPC(s.healthForGubernator, s.budgets.Of(resources.GRPC, resources.Requests))
	}
	s.status = s.newReporter()
	watch.Follow(s.node, func() int { return s.node.Gossip().View().CountLive() }, s.running.Done())
	s.keys.Start(s.node.Query, s.manager.LivePeers)
	go s.keys.Run(s.running)
	go s.manager.Run(s.running, s.beforeReady)
	s.notifier.Start(s.node, s.node.Gossip().View)
	if c.NoNetwork {
		s.startTables(s.running)
		s.awaitLoneStart()
		return s, nil
	}
	s.handlePeerQueries()
	s.openPortal()
	s.openProxy() // before the admin port, which reports on it
	s.open(ports)
	go s.warnOfMissingJoin(seeds)
	return s, nil
}

// startNode starts gossip and the node.
func (s *Server) startNode(seeds []string, maxLines int) (err error) {
	c := &s.c
	self := peer.Member{Name: c.Name, StartID: newStartID(c.Name, time.Now())}
	s.startID = self.StartID
	if err := s.loadOperatorState(self.StartID); err != nil {
		return err
	}
	hashKey := c.initialHashKey(self.StartID)
	var gossip node.Gossip = newLoneGossip(self)
	if !c.NoNetwork {
		sockets, err := c.gossipTransport()
		if err != nil {
			return err
		}
		s.members, err = members.New(members.Config{
			Transport:     sockets,
			Name:          c.Name,
			StartID:       self.StartID,
			BindAddr:      c.GossipBind,
			BindPort:      uint16(c.Port + GossipOffset),
			AdvertiseAddr: c.Advertise,
			PeerPort:      uint16(c.Port + PeersOffset),
			DataPort:      uint16(c.Port),
			Seeds:         seeds,
			Secret:        c.Secret,
			AcceptSecret:  c.AcceptSecret,
			Constants:     ring.Constants(),
			HashKey:       hashKey,
			Version:       c.Version,
			Patience:      c.Patience,
			Wire:          peer.WireVersions,
			Zone:          c.Zone,
			TZData:        bucket.TimeZoneVersion(),
			Log:           s.logger("members"),
			Streams:       s.budgets.Of(resources.Gossip, resources.Connections),
			Messages:      s.budgets.Of(resources.Gossip, resources.Messages),
			Clock:         func() int64 { return int64(s.clock.Now()) },
		})
		if err != nil {
			return fmt.Errorf("join the cluster: %w", err)
		}
		gossip = s.members
	}
	s.auth = peer.NewAuth(c.Secret, c.AcceptSecret)
	s.node, err = node.New(node.Config{
		Name:          c.Name,
		StartID:       self.StartID,
		Gossip:        gossip,
		First:         c.First || len(seeds) == 0,
		JoinWait:      c.JoinWait,
		HashKey:       hashKey,
		MaxEntries:    maxLines,
		FailureMode:   c.FailureMode,
		OnFull:        c.OnFull,
		NoReplication: c.NoBackups,
		Replicas:      c.Copies,
		NoLeases:      c.NoLeases,
		NoPolicyWait:  c.NoPolicyWait,
		Clock:         s.clock,
		Log:           s.logger("node"),
		Timers:        c.timers(),
		OnSplit:       c.OnSplit,
		Data:          c.Data,
		NewClient: func(p peer.ClientConfig) (*peer.Client, error) {
			p.Auth, p.Log = s.auth, s.logger("peer")
			if c.Network != nil {
				p.Dial = c.Network.Dial
			}
			return peer.NewClient(p)
		},
		Server: func(p peer.ServerConfig) (_ *peer.Server, err error) {
			p.Auth, p.Log = s.auth, s.logger("peer")
			p.Connections = s.budgets.Of(resources.Peers, resources.Connections)
			p.Messages = s.budgets.Of(resources.Peers, resources.Messages)
			s.peers, err = peer.NewServer(p)
			return s.peers, err
		},
		OverridesChecksum: s.manager.Table().Checksum,
	})
	if err != nil {
		gossip.Close()
		return err
	}
	s.manager.Start(s.node)
	if c.NoNetwork {
		return nil
	}
	s.node.SetObstacle(node.CauseSteering, "this node has not yet synchronized overrides and blocks with its peers")
	return nil
}

// open serves the ports.
func (s *Server) open(ports listeners) {
	s.checks = httpserver.New(s.withRegionRoutes(httpserver.Config{
		Routes:       s.doors.routes(),
		Below:        s.doors.below(),
		Screen:       s.doors.auth.Screen,
		MaxBody:      int(s.c.MaxBody),
		Guard:        s.access.guards[resources.Checks].Check,
		Unauthorized: s.reportUnauthorized,
		IdleTimeout:  s.c.IdleTimeout,
		Log:          s.logger("doors"),
		Connections:  s.budgets.Of(resources.Checks, resources.Connections),
		Bodies:       s.budgets.Of(resources.Checks, resources.Messages),
	}))
	s.admin = admin.NewServer(admin.Config{
		Node:            s.node,
		Guard:           s.access.guards[resources.Admin],
		Access:          s.access.report(),
		Callers:         s.doors.callers,
		Misspelt:        s.doors.misspelt,
		Override:        s.checker.Override,
		Hash:            s.directory.Hash,
		Doors:           s.doorStats,
		Proxy:           s.proxyStats,
		Regions:         s.regionStatus,
		CompareRegions:  func(ctx context.Context) []admin.RegionComparison { return s.regions.Compare(ctx) },
		Memberships:     s.manager.Table().Memberships,
		Rules:           s.doors.rules,
		Policies:        s.policies.All,
		TokenCacheBytes: s.tokens.Cache.Bytes,
		RefreshTables:   s.tables.Refresh,
		Store:           s.manager,
		PortalLink:      s.portalLink,
		Persistent:      s.c.Data != "",
		MissingSince:    s.notifier.MissingSince,
		Webhooks:        s.notifier,
		Usage:           s.status.Usage,
		Live:            s.status.Live,
		History:         s.History,
		HistoryStats:    s.history.Stats,
		ExportHistory:   s.history.Export,
		HistoryOverflow: s.history.Overflow,
		ReloadFailed:    s.policies.Failed,
		Peers:           s.peerStats,
		Certificate:     s.certificateStats,
		LogDropped:      s.c.LogDropped,
		Telemetry:       s.telemetry.stats,
		Version:         s.c.Version,
		Log:             s.logger("admin"),
		Requests:        s.budgets.Of(resources.Admin, resources.Requests),
		Messages:        s.budgets.Of(resources.Admin, resources.Messages),
		Shares:          s.budgetStats,
		BudgetFaults:    s.budgetFaults,
		SaveFaults:      s.saveFaults,
		PolicyFaults:    s.policyAndReloadFaults,
		RefusalFaults:   s.refusalFaults,
		RefusedChecks:   s.refusedChecks,
	})
	if s.c.TLSClientCA != "" {
		s.admin.Handler = admin.RequireClientCertificate(s.admin.Handler)
	}
	if s.cert != nil {
		go s.cert.Watch(s.running)
	}
	s.serve("checks", func() error {
		s.awaitStartup()
		return s.checks.Serve(s.cert.Listen(acceptqueue.Listen(ports[resources.Checks]), resources.Checks))
	})
	if s.c.GRPC {
		s.openGRPC(ports[resources.GRPC])
	}
	if s.c.RESP {
		s.openRESP(ports[resources.RESP])
	}
	s.serve("peers", func() error { return s.peers.Serve(ports[resources.Peers]) })
	s.serve("admin", func() error {
		port := ports[resources.Admin]
		if s.c.Proxy != nil {
			port = s.c.Proxy.SkipProxyHeaders(port)
		}
		limited := budget.Listen(port, s.budgets.Of(resources.Admin, resources.Connections))
		if err := s.admin.Serve(s.cert.Listen(limited, resources.Admin)); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	go func() {
		select {
		case err, ok := <-s.members.Fatal():
			if ok && err != nil {
				s.failed <- recordLaterStart(s.c.Name, err)
			}
		case <-s.running.Done():
		}
	}()
}

// pollInterval is how often the node's startup and readiness are polled.
const pollInterval = 5 * time.Millisecond

// maxStartupWait, times Config.Patience, is how long the first clients wait for the node to start.
const maxStartupWait = 500 * time.Millisecond

// awaitStartup waits briefly until the node can decide. Meanwhile clients wait in the accept queue.
// A load balancer that ignores /readyz sends requests as soon as the port is open, and all of them
// would get the failure mode.
func (s *Server) awaitStartup() {
	ctx, cancel := context.WithTimeout(s.running, time.Duration(float64(maxStartupWait)*s.c.Patience))
	defer cancel()
	wait.Until(ctx, pollInterval, s.hasStarted)
}

func (s *Server) hasStarted() bool { return s.node.Phase() != node.Starting }

// serve runs one of the servers in the background. An error from it is fatal.
func (s *Server) serve(what string, f func() error) {
	go func() {
		if err := f(); err != nil {
			s.failed <- fmt.Errorf("serve %s: %w", what, err)
		}
	}()
}

func (s *Server) budgetStats() []budget.Stats {
	return append(s.budgets.Stats(), s.stateBudget.Stats())
}

// budgetFaults returns a fault for each budget that has refused something.
func (s *Server) budgetFaults() (faults []admin.Fault) {
	derived := []*budget.Share{s.doors.begin.Tickets()}
	if s.doors.proc != nil {
		derived = append(derived, s.doors.proc.Streams())
	}
	for _, r := range s.watch.Refusals(time.Now(), derived...) {
		faults = append(faults, admin.Fault{Cause: "budget", Count: r.Count, Text: r.Text, Now: r.IsRecent})
	}
	return faults
}

func (s *Server) logger(component string) *slog.Logger { return s.log.With("room", component) }

// Failed returns a channel that receives a fatal error, such as a duplicate node name or a failed
// listener. Close the server when that happens. If the error wraps [ErrStartAgain], start it again
// with the same Config.
func (s *Server) Failed() <-chan error { return s.failed }

// Reload rereads the policy files, the token file, the TLS certificate, the CAs of the proxy's
// backends and the credentials for other regions. If a file is invalid, the error is logged and the
// previous version stays active. Pushed policies also stay active. Reload also reopens the access log.
func (s *Server) Reload() {
	s.telemetry.reload()
	s.policies.Reload()
	s.access.reload(s.log)
	s.reloadRegions()
	if s.checks != nil {
		s.checks.Forget()
	}
	if s.resp != nil {
		s.resp.Forget()
	}
	if s.cert != nil {
		s.cert.Reload()
	}
	if s.proxy != nil {
		s.proxy.Reload()
	}
}

// Policies returns the active policies, for use in your own integration.
func (s *Server) Policies() []*policy.Policy { return s.policies.All() }

// Alone reports whether there is no other member to take over this node's partitions.
func (s *Server) Alone() bool {
	r := s.node.Ring()
	return r == nil || len(r.Names()) <= 1
}

// Name returns the node's name: Config.Name or its default.
func (s *Server) Name() string { return s.c.Name }

// Addr returns the address of the check port.
func (s *Server) Addr() string { return hostPort(s.c.ChecksBind, s.c.Port) }

// WaitReady blocks until the node holds its partitions. If ctx ends first, it returns an error that
// wraps the context's error.
func (s *Server) WaitReady(ctx context.Context) error {
	if !wait.Until(ctx, pollInterval, s.node.Ready) {
		return fmt.Errorf("the node is not ready: %w", ctx.Err())
	}
	return nil
}

// Check decides a request. See transport.Checker.
func (s *Server) Check(r *transport.Request) { s.checker.Check(r) }
