package manage

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
)

const (
	// syncInterval is how often a node compares its state with a peer's. It is also the interval
	// of saves, but an operator's change is saved at once.
	syncInterval = time.Second
	// After backOffAfter consecutive syncs that find a difference but change nothing, the interval
	// doubles each time, up to maxSyncInterval.
	backOffAfter    = 3
	maxSyncInterval = time.Minute
	// maxParallelPushes bounds the peers that are called concurrently.
	maxParallelPushes = 32
	// rewriteInterval is how often an unchanged state is saved, so that the file never becomes
	// stale. See replica.Store.Load.
	rewriteInterval = 24 * time.Hour
	// startedTogether is how much earlier a peer may have started and still count as part of the
	// same restart of the whole cluster.
	startedTogether = 5 * time.Minute
)

// A Manager applies operators' changes, and keeps the node's state equal to those of its peers. It
// is safe for concurrent use after Start.
type Manager struct {
	state     *state.State
	directory *enforce.Directory
	policies  *policyset.Set
	node      *node.Node
	// query sends a query to a peer.
	query peerjson.Client
	view  func() *members.View
	phase func() node.Phase
	log   *slog.Logger
	// regions is nil unless the cluster is joined with others.
	regions       Regions
	isUnchecked   func() bool
	isMergingWith func(peer string) bool

	path    string       // "": the state is not saved
	saver   *saver.Saver // nil until Start, and without a path
	unsaved atomic.Bool
	// savingSince is nil unless a save is in progress.
	savingSince atomic.Pointer[time.Time]
	// synchronized reports that the initial sync is complete, or has timed out.
	synchronized atomic.Bool
	preflights   preflightCache
	// loggedOverruled is how many of the store's Overruled records Run has logged.
	loggedOverruled int
	// searchedForConflicts is the last snapshot that Run has searched.
	searchedForConflicts weak.Pointer[pushes.Snapshot]

	saving sync.Mutex // protects the following fields, and the file
	saved  time.Time  // when the file was written or read; zero: there is none
	// stale holds the records of a file older than 90 days, until the node knows whether the
	// cluster kept running without it.
	stale []json.RawMessage
}

// A Config says for which node a Manager works.
type Config struct {
	Name      string
	StartID   uint64
	Data      string // the data directory; if it is empty, the state is not saved
	Directory *enforce.Directory
	Policies  *policyset.Set
	HashKey   []byte // with which the cluster hashes secrets
	// HashKeyName is stored with the state. See enforce.Directory.HashKeyName.
	HashKeyName string
	// IsUnchecked reports whether the stored state may be from elsewhere. Other regions would bring it into this
	// cluster, so they do not get it meanwhile. It is required for JoinRegions.
	IsUnchecked func() bool
	// IsMergingWith reports whether no records may be exchanged with a peer yet. It may be nil.
	IsMergingWith func(peer string) bool
	// Changed is called after each change of the state. It must not block.
	Changed func()
	Log     *slog.Logger
}

// New loads the stored state. Call Start and Run once the node exists.
func New(c Config) (*Manager, error) {
	s := &Manager{directory: c.Directory, policies: c.Policies, isUnchecked: c.IsUnchecked, isMergingWith: c.IsMergingWith, log: c.Log}
	changed := func() {
		s.unsaved.Store(true)
		c.Changed()
	}
	s.state = state.New(replica.Config{Node: c.StartID, HashKeyName: c.HashKeyName, Changed: changed}, c.HashKey)
	if c.Data == "" {
		return s, nil
	}
	s.path = replica.Path(c.Data, c.Name)
	now := time.Now()
	n, old, err := s.state.Load(s.path, now)
	s.stale = old
	if n > 0 || len(old) > 0 {
		s.saved = now
	}
	if err != nil {
		return nil, fmt.Errorf("--data: %w; move the file away to start without them", err)
	}
	if n > 0 {
		s.log.Info("loaded overrides and blocks", "records", n, "file", s.path)
	}
	s.unsaved.Store(false)
	return s, nil
}

// Start connects the manager to its node, and saves the state in the background until Stop.
func (s *Manager) Start(n *node.Node) {
	s.node = n
	s.query = n.Query
	s.view = n.Gossip().View
	s.phase = n.Phase
	if s.path != "" {
		save := func(now time.Time, last bool) error {
			s.savingSince.Store(new(time.Now()))
			defer s.savingSince.Store(nil)
			return s.save(now, last)
		}
		s.saver = saver.Start(saver.Config{What: "overrides and blocks", Every: syncInterval, Save: save, Log: s.log})
	}
}

// Stop saves the state for the last time.
func (s *Manager) Stop() {
	timeout := saver.StopTimeout
	// A disk that hangs has already used up the time of the shutdown.
	if began := s.savingSince.Load(); began != nil && time.Since(*began) > 2*saver.StopTimeout {
		timeout /= 10
	}
	_ = s.saver.Stop(timeout) // it logs a failure
}

// SaveFailure returns why the latest save of the state has failed, or nil.
func (s *Manager) SaveFailure() error { return s.saver.Failure() }

// State returns the node's state.
func (s *Manager) State() *state.State { return s.state }

// Now is replica.Store.Now.
func (s *Manager) Now() time.Time { return s.state.Now() }

// LivePeers returns the names of the other live members.
func (s *Manager) LivePeers() []string { return s.membersThat(members.Member.Live) }

// servingPeers adds those that gossip has declared dead. Such a member may only have stalled, and still serve its clients.
func (s *Manager) servingPeers() []string {
	return s.membersThat(func(m members.Member) bool { return m.Live() || m.State == members.Dead })
}

func (s *Manager) membersThat(is func(members.Member) bool) (names []string) {
	v := s.view()
	for _, m := range v.Members {
		if m.Name != v.Self && is(m) {
			names = append(names, m.Name)
		}
	}
	return names
}
