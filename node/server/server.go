package server

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/datadir/datawatch"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/enforce/lateends"
	"github.com/stint-limiter/stint/node/internal/events/notify"
	"github.com/stint-limiter/stint/node/internal/health/status"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/policies/fetched"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/portal"
	"github.com/stint-limiter/stint/node/internal/regions"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/sys/certificate"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/denialservice"
	"github.com/stint-limiter/stint/node/internal/usage/gaps"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
)

// A Server is a running node with all its listeners. It implements transport.Checker, so you can
// build your own integration on it.
type Server struct {
	c   Config
	log *slog.Logger
	// startID identifies this run of the node.
	startID uint64
	// seeds and regionSettings follow from c. The latter is nil without Config.Regions.
	seeds          []string
	regionSettings *regions.Config
	parts          *lifecycle.List

	clock       *transport.Clock
	limits      *transport.LimitCache
	policies    *policyset.Set
	tokens      *policyset.Tokens
	keys        *fetched.Keys
	tables      *tablesync.Mirror
	doors       *doorSet
	node        *node.Node
	manager     *manage.Manager
	unmatched   command.UnmatchedWatch
	directory   *enforce.Directory
	notifier    *notify.Notifier
	access      *accessSet
	checker     *enforce.Checker // the node with overrides and blocks applied
	usage       *usage.Recorder
	history     *historyservice.Service
	denialStore *denials.Store
	denials     *denialservice.Service
	status      *status.Reporter
	sent        *knownrules.Catalog
	health      *health.Account
	portal      *portal.Backend  // nil without Config.CustomerPages
	regions     *regions.Service // nil without Config.Regions
	telemetry   *telemetry
	budgets     resources.Shares
	stateBudget *resources.State
	watch       *resources.Watch
	cert        *certificate.Certificate // nil without TLS
	clients     *clientPorts
	requests    *requestFiles
	givenUp     *gaps.GivenUp
	sentRules   *sentRules
	overtime    *overtime
	outbox      *lateends.Outbox // checker, for the requests that can outlast the node
	inbox       *lateends.Inbox

	// Nil with Config.NoNetwork.
	listeners listeners // those that no server has taken yet
	members   *members.Members
	peers     *peer.Server
	auth      *peer.Auth // nil without a secret
	admin     *http.Server

	secrets       currentSecrets
	tablesStarted sync.Once
	blockWatchers enforce.BlockWatchers

	failed chan error // receives fatal errors
	// tasks has every goroutine that runs until Stop, except those that a component ends by itself.
	tasks *wait.Tasks

	dataDir   datadir.Dir
	dataWatch *datawatch.Watch
	sides     *sideMerger
	marking   sync.Mutex // orders the calls of dataDir.MarkUnsaved
}

// pollInterval is how often the node's startup and readiness are polled.
const pollInterval = 5 * time.Millisecond

func (s *Server) budgetStats() []budget.Stats {
	return append(s.budgets.Stats(), s.stateBudget.Stats())
}

func (s *Server) logger(component string) *slog.Logger { return s.log.With("room", component) }

// Failed returns a channel that receives a fatal error, such as a duplicate node name or a failed
// listener. Close the server when that happens. If the error wraps [ErrStartAgain], start it again
// with the same Config.
func (s *Server) Failed() <-chan error { return s.failed }

// Reload rereads the policy files, the token file, the TLS certificate, the CAs of the proxy's
// backends and the credentials for other regions. If a file is invalid, the error is logged and the
// previous version stays active. Pushed policies also stay active. Reload also reopens the access log.
//
// Stop may be called meanwhile. It abandons the reload.
func (s *Server) Reload() {
	done := make(chan struct{})
	s.tasks.Go(func() { // so that Stop closes nothing that a reload then opens again
		defer close(done)
		s.reload(s.tasks.Running)
	})
	<-done
}

func (s *Server) reload(running context.Context) {
	if running.Err() != nil {
		return
	}
	s.telemetry.reload()
	s.policies.Reload(running)
	if running.Err() != nil {
		return
	}
	s.access.reload(s.log)
	s.reloadRegions()
	s.clients.forgetTokens()
	if s.cert != nil {
		s.cert.Reload()
	}
	if s.clients.proxy != nil {
		s.clients.proxy.Reload()
	}
}

// Policies returns the default policies, for use in your own integration. It lacks those that others add to the cluster.
func (s *Server) Policies() []*policy.Policy { return s.policies.Defaults() }

// AllPolicies returns all active policies.
func (s *Server) AllPolicies() []*policy.Policy { return s.policies.All() }

// LocalPolicies returns those of the node's own files, even if pushes replace them.
func (s *Server) LocalPolicies() []*policy.Policy { return s.policies.Local() }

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
func (s *Server) Check(r *transport.Request) {
	s.sentRules.noteChecks(r.Checks)
	saved := s.checker.SaveLimits(r)
	s.checker.Check(r)
	enforce.RestoreLimits(r, saved, true)
}
