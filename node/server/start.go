package server

import (
	"fmt"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
	"github.com/stint-limiter/stint/node/internal/datadir/datawatch"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/gaps"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/protocol/gubernator"
)

// Start starts a node. Before it contacts any peer, it validates the settings and policies, loads
// the stored counters and binds the ports. Then it joins the cluster, and finally it serves
// clients. It returns before the node holds any partition; see [Server.WaitReady].
// With [Config.NoNetwork] it waits until the node is ready.
//
// An invalid setting returns an error that wraps [ErrConfig]. Invalid policy files return a
// [*PolicyError].
func Start(c Config) (*Server, error) {
	s, err := newServer(c)
	if err != nil {
		return nil, err
	}
	if err := s.start(partsOf(s)); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Server) start(parts []lifecycle.Part) error {
	s.parts = lifecycle.NewList(parts...)
	return s.parts.Start(func() *lifecycle.Shutdown { return s.beginShutdown(0) })
}

// newServer validates the settings, and reads the files that they name. It starts nothing.
func newServer(c Config) (_ *Server, err error) {
	if err := c.fill(); err != nil {
		return nil, err
	}
	s := &Server{c: c, log: c.Log, clock: transport.NewClock(), limits: transport.NewLimitCache(), failed: make(chan error, 4)}
	s.seeds, err = c.seeds()
	if err != nil {
		return nil, err
	}
	s.secrets = currentSecrets{sent: c.Secret, accepted: c.AcceptSecret, isOwn: c.ownSecret}
	s.tasks = wait.NewTasks()
	s.clients = &clientPorts{c: &s.c, tasks: s.tasks, log: s.log}
	s.overtime = newOvertime(s)
	override := func(c *transport.Check) { s.checker.Override(c) }
	s.directory = &enforce.Directory{HashKey: c.HashKey} // loadOperatorState completes it
	s.policies, err = policyset.New(c.Policies, c.HashKey, override, s.directory, c.Proxy != nil, c.Log, c.InlinePolicies...)
	if err != nil {
		return nil, err
	}
	s.policies.SetDefaults(c.DefaultPolicies)
	s.policies.Region = c.Region
	s.policies.HasCredentials = func(path string) bool { return s.secrets.areIn(path, &s.c) }
	s.access, err = c.newAccess()
	if err != nil {
		return nil, err
	}
	s.cert, err = c.openCertificate()
	if err != nil {
		return nil, err
	}
	s.regionSettings, err = c.readRegions()
	if err != nil {
		return nil, err
	}
	return s, nil
}

// planBudgets divides the memory and the file descriptors of the process.
func (s *Server) planBudgets() {
	c := &s.c
	s.watch = resources.NewWatch(&resources.Config{
		Open:           c.isOpen,
		MaxBody:        c.MaxBody,
		MaxEntries:     c.MaxLines,
		TLS:            s.cert != nil,
		ExtraUsageKeys: c.UsageKeys - DefaultUsageKeys,
		TelemetryBytes: s.telemetry.reservedBytes(),
		MemoryFiles:    c.memoryFiles(),
		OwnsProcess:    c.OwnsProcess,
		Log:            c.Log,
	})
	s.budgets, s.stateBudget = s.watch.Shares, s.watch.State
}

// openDoors creates the integrations. No port serves them yet.
func (s *Server) openDoors() {
	c := &s.c
	s.doors = newDoors(door.Config{
		Checker:     s.checker,
		Policies:    s.policies.All,
		Defaults:    s.policies.Defaults,
		Clock:       s.clock,
		FailureMode: c.FailureMode,
		Log:         s.logger("doors"),
		MaxBody:     c.MaxBody,
	}, s.node.Missing, s.budgets.Of(resources.Checks, resources.Connections), s.telemetry)
	s.clients.doors = s.doors
	s.givenUp = &gaps.GivenUp{
		History:     s.history,
		RecentStall: s.node.RecentStall,
		AuthStats:   s.doors.auth.Stats,
		EnvoyStats:  s.doors.envoyStats,
		Log:         s.logger("usage"),
	}
	s.doors.hasTokens = s.access.tokens != nil
	s.doors.check.Node = c.Name
	s.doors.check.Freezes = gaps.Frozen{Node: s.node, History: s.history}
	s.doors.auth.GaveUp = s.givenUp.Note
	s.doors.check.AutoIDs.HasRoom = s.node.IsHalfEmpty
	s.openTickets()
	if c.GRPC {
		own := hostPort(c.ChecksBind, c.Port+GRPCOffset)
		health := func() gubernator.Health { return healthForGubernator(s.node, own) }
		s.doors.openGRPC(health, s.budgets.Of(resources.GRPC, resources.Requests), s.outbox)
		s.doors.envoy.GaveUp, s.doors.proc.GaveUp = s.givenUp.Note, s.givenUp.Note
		s.doors.rls.OnOwnLimit = s.checker.RememberLimit
	}
	s.sent = &knownrules.Catalog{Rules: s.doors.check.SentRules, Direct: s.checker.SentLimits(), Store: s.manager.State().Store}
	s.sent.CounterKinds = s.manager.CounterKinds
	s.sentRules = &sentRules{sent: s.sent, manager: s.manager, log: s.logger("steering")}
	s.status = s.newReporter()
}

// startWatchers starts the tasks that have nothing to hand over.
func (s *Server) startWatchers() {
	s.watchMovedCallers()
	s.watchClocks()
	s.followFormerNames()
	s.tasks.Every(formerNamesPoll, s.followFormerNames)
	s.watch.Follow(s.node, func() int { return s.node.Gossip().View().CountLive() }, s.tasks)
	s.tasks.Go(func() { s.dataDir.Watch(s.tasks.Running, s.isMember) })
	if s.c.Data != "" {
		s.tasks.Every(datawatch.PollEvery, func() {
			s.markFailingFiles()
			s.recordPlace()
			s.dataWatch.Poll()
			if s.node.Ready() {
				s.inbox.Poll()
			}
		})
	}
	s.tasks.Go(func() { s.manager.Run(s.tasks.Running, s.beforeReady) })
}

// startNode starts gossip and the node.
func (s *Server) startNode() (err error) {
	c := &s.c
	self := peer.Member{Name: c.Name, StartID: s.startID}
	stored, data := s.storedRoster(), s.storedData()
	isInUse := data.Content != provenance.Empty || (stored.Cluster != 0 && !stored.IsProvisional)
	hashKey := c.initialHashKey(self.StartID, isInUse, s.dataWatch.Overlapping())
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
			Identity:      side.IdentityOf(stored),
			Data:          data,
			Prevail:       s.sides.prevail,
			Yield:         s.sides.yield,
			TakeOver:      s.sides.noteTakeOver,
			FormerMembers: stored.HoldersByID(),
			BindAddr:      c.GossipBind,
			BindPort:      uint16(c.Port + GossipOffset),
			AdvertiseAddr: c.Advertise,
			PeerPort:      uint16(c.Port + PeersOffset),
			DataPort:      uint16(c.Port),
			Seeds:         s.seeds,
			Secret:        c.Secret,
			AcceptSecret:  c.AcceptSecret,
			AllowsHost:    c.allowedPeerHosts(),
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
		First:         c.First || len(s.seeds) == 0,
		JoinWait:      c.JoinWait,
		HashKey:       hashKey,
		MaxEntries:    s.watch.MaxEntries(),
		FailureMode:   c.FailureMode,
		OnFull:        c.OnFull,
		NoReplication: c.NoReplication,
		Replicas:      c.Replicas,
		NoLeases:      c.NoLeases,
		NoPolicyWait:  c.NoPolicyWait,
		Clock:         s.clock,
		Log:           s.logger("node"),
		Timers:        c.timers(),
		OnSplit:       c.OnSplit,
		Data:          c.Data,
		HasMoved:      s.dataDir.Past().IsNewcomer,
		MissingFiles:  s.dataDir.Missing(),
		UnreadFiles:   s.dataWatch.UnreadFiles,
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
		OverridesChecksum: s.manager.State().Checksum,
	})
	if err != nil {
		gossip.Close()
		return err
	}
	return nil
}
