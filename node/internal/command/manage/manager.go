package manage

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/overrides"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport"
)

const (
	// syncInterval is how often a node compares its table with a peer's. It is also the interval
	// of saves, but an operator's change is saved at once.
	syncInterval = time.Second
	// After backOffAfter consecutive syncs that find a difference but change nothing, the interval
	// doubles each time, up to maxSyncInterval.
	backOffAfter    = 3
	maxSyncInterval = time.Minute
	// maxParallelPushes bounds the peers that are called concurrently.
	maxParallelPushes = 32
	// rewriteInterval is how often an unchanged table is saved, so that the file never becomes
	// stale. See overrides.Table.Load.
	rewriteInterval = 24 * time.Hour
	// startedTogether is how much earlier a peer may have started and still count as part of the
	// same restart of the whole cluster.
	startedTogether = 5 * time.Minute
)

// A Manager applies operators' changes, and keeps the node's table equal to those of its peers. It
// is safe for concurrent use after Start.
type Manager struct {
	table     *overrides.Table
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

	path    string       // "": the table is not saved
	saver   *saver.Saver // nil until Start, and without a path
	unsaved atomic.Bool
	// savingSince is nil unless a save is in progress.
	savingSince atomic.Pointer[time.Time]
	// synchronized reports that the initial sync is complete, or has timed out.
	synchronized atomic.Bool
	trials       trialCache
	// loggedOverruled is how many of the table's Overruled records Run has logged.
	loggedOverruled int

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
	Data      string // the data directory; if it is empty, the table is not saved
	Directory *enforce.Directory
	Policies  *policyset.Set
	HashKey   []byte // with which the cluster hashes secrets
	// HashKeyName is stored with the table. See enforce.Directory.HashKeyName.
	HashKeyName string
	// IsUnchecked reports whether the stored table may be from elsewhere. Other regions would bring it into this
	// cluster, so they do not get it meanwhile. It is required for JoinRegions.
	IsUnchecked func() bool
	// IsMergingWith reports whether no records may be exchanged with a peer yet. It may be nil.
	IsMergingWith func(peer string) bool
	// Changed is called after each change of the table. It must not block.
	Changed func()
	Log     *slog.Logger
}

// New loads the stored table. Call Start and Run once the node exists.
func New(c Config) (*Manager, error) {
	s := &Manager{directory: c.Directory, policies: c.Policies, isUnchecked: c.IsUnchecked, isMergingWith: c.IsMergingWith, log: c.Log}
	s.table = overrides.NewTable(c.StartID, func() {
		s.unsaved.Store(true)
		c.Changed()
	})
	s.table.SetHashKey(c.HashKey)
	s.table.SetHashKeyName(c.HashKeyName)
	if c.Data == "" {
		return s, nil
	}
	s.path = overrides.Path(c.Data, c.Name)
	now := time.Now()
	n, old, err := s.table.Load(s.path, now)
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

// Start connects the manager to its node, and saves the table in the background until Stop.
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

// Stop saves the table for the last time.
func (s *Manager) Stop() {
	timeout := saver.StopTimeout
	// A disk that hangs has already used up the time of the shutdown.
	if began := s.savingSince.Load(); began != nil && time.Since(*began) > 2*saver.StopTimeout {
		timeout /= 10
	}
	_ = s.saver.Stop(timeout) // it logs a failure
}

// SaveFailure returns why the latest save of the table has failed, or nil.
func (s *Manager) SaveFailure() error { return s.saver.Failure() }

// Table returns the node's table.
func (s *Manager) Table() *overrides.Table { return s.table }

// Now is overrides.Table.Now.
func (s *Manager) Now() time.Time { return s.table.Now() }

// LivePeers returns the names of the other live members.
func (s *Manager) LivePeers() []string { return s.membersThat(members.Member.Live) }

func (s *Manager) membersThat(is func(members.Member) bool) (names []string) {
	v := s.view()
	for _, m := range v.Members {
		if m.Name != v.Self && is(m) {
			names = append(names, m.Name)
		}
	}
	return names
}

// applyAccepted acts on the records that a merge within the cluster has accepted.
func (s *Manager) applyAccepted(accepted []overrides.Record, from string) {
	s.applyResets(accepted, false)
	s.activate(accepted, from)
}

// activate logs operators' new records, and activates pushed policies.
func (s *Manager) activate(accepted []overrides.Record, from string) {
	accepted = slices.DeleteFunc(slices.Clone(accepted), func(r overrides.Record) bool { return r.Kind == overrides.SentRule })
	if len(accepted) > 0 {
		s.saver.SaveNow()
		defer s.policies.Follow(s.table.Policies)
	}
	for i := range accepted[:min(len(accepted), 100)] {
		s.logRecord(&accepted[i], "from", from)
	}
	if len(accepted) > 100 {
		s.log.Info("operator: more overrides and blocks", "records", len(accepted)-100, "from", from)
	}
}

func (s *Manager) logRecord(r *overrides.Record, more ...any) {
	if r.Kind == overrides.PastPolicies { // the push that follows it is logged
		return
	}
	what, args := r.Kind, []any{"key", s.concealed(r).Key}
	if r.OnTop != nil {
		r = r.Top()
		args = append(args, "on_top", true)
	}
	if r.Kind == overrides.Policies {
		args = []any{"push", r.Push, "files", len(r.Files)}
		if r.Catalog != nil {
			args = append(args, "changes", r.Catalog.LastChanged())
		}
	}
	if r.Lineage != nil && r.Lineage.Restores != nil {
		args = append(args, "restores", *r.Lineage.Restores)
	}
	if r.Kind == overrides.Reset {
		what, args = "reset for all regions", []any{"region", r.Region}
	}
	if r.Kind == overrides.RegionJoined {
		what, args = "region joined", []any{"region", r.Region}
	}
	if r.Kind == overrides.RegionAdmitted || r.Kind == overrides.RegionRetired {
		what, args = strings.ReplaceAll(r.Kind, "-", " "), []any{"region", r.Key}
	}
	if r.Removed {
		what += " removed"
	}
	for _, a := range [][2]string{
		{"policy", r.Policy},
		{"rule", r.Rule},
		{"limits", strings.Join(r.Limits, ", ")},
		{"author", r.Author},
		{"reason", r.Reason},
	} {
		if a[1] != "" {
			args = append(args, a[0], a[1])
		}
	}
	if r.ReplacesAllRates() {
		args = append(args, "replace_all", true)
	}
	if r.Expires > 0 {
		args = append(args, "until", time.UnixMilli(r.Expires).UTC().Format(time.RFC3339))
	}
	s.log.Info("operator: "+what, append(args, more...)...)
}

// Put stores an operator's change and sends it to all members. It returns once those that respond
// have it. The others get it with their next sync.
func (s *Manager) Put(r overrides.Record) (result overrides.PutResult, err error) {
	raw, err := s.table.Put(s.Now(), s.asStored(r))
	if err != nil {
		return result, err
	}
	var stored struct {
		Push  int64 `json:"push"`
		Stamp int64 `json:"stamp"`

		Catalog *overrides.Catalog `json:"catalog"`
	}
	if err := json.Unmarshal(raw, &stored); err != nil {
		return result, err
	}
	s.saver.SaveNow()
	r.Push, r.Catalog = stored.Push, stored.Catalog // the table numbers and stamps the pushes
	result.Push, result.Stamp = r.Push, stored.Stamp
	s.logRecord(&r, "from", "this node")
	s.policies.Follow(s.table.Policies)
	// A member that gossip has declared dead may only have stalled, and still serve its clients.
	others := s.membersThat(func(m members.Member) bool { return m.Live() || m.State == members.Dead })
	replies, errs := make([]overrides.Response, len(others)), make([]error, len(others))
	wait.All(len(others), maxParallelPushes, func(i int) { replies[i], errs[i] = s.call(others[i], overrides.Push(raw)) })
	for i, err := range errs {
		if err != nil {
			result.Missed = append(result.Missed, others[i])
			s.log.Warn("cannot send operator change to peer", "member", others[i], "error", err,
				"hint", "the peer synchronizes within seconds once it responds again")
			continue
		}
		accepted, err := s.table.Merge(s.Now(), replies[i].Records)
		if err != nil {
			s.log.Warn("peer sent an unreadable record", "member", others[i], "error", err)
		}
		s.applyAccepted(accepted, others[i])
	}
	isOnlyHere := len(result.Missed) == len(others)
	if s.regions != nil {
		result.Missed = append(result.Missed, s.regions.Push(raw)...)
	}
	result.Newer = s.concealed(s.table.Newer(raw))
	mustSave := isOnlyHere && r.Kind != overrides.PastPolicies
	if r.Kind == overrides.Revocation {
		// A revoked link must stay closed even if all members crash at once. Without --data, that ends all links.
		mustSave = s.saver != nil
	}
	if mustSave {
		result.Caveat = s.secure()
	}
	if r.OnTop != nil && len(result.Missed) > 0 {
		result.Caveat = cmp.Or(result.Caveat, "this also renews the "+r.Kind+" beneath, even if it was removed at a node that did not respond")
	}
	return result, nil
}

// Page returns a page of the active overrides and blocks.
func (s *Manager) Page(after string, limit int) (overrides.Page, error) {
	page, err := s.table.Page(s.Now(), after, limit)
	s.concealAll(page.Records)
	return page, err
}

// OfKey returns the active overrides and blocks that have exactly this key.
func (s *Manager) OfKey(key string) []overrides.Record {
	list := s.concealAll(append(s.table.OfKey(s.Now(), key), s.concealedAs(key)...))
	return slices.DeleteFunc(list, func(r overrides.Record) bool { return r.Key != key })
}

// Find returns the active records of a key and of its groups, the most specific first. blocked is
// the block that denies the key, or nil.
func (s *Manager) Find(key string) (list []overrides.Record, blocked *overrides.Record) {
	now := s.Now()
	all := s.directory.ForClientKey([]byte(key))
	for scope := all; scope != nil; scope = scope.Wider {
		list = append(list, scope.Records(now)...)
	}
	return s.concealAll(list), s.concealed(all.BlockAt(now))
}

// Within returns active records of the callers and smaller groups in a group.
func (s *Manager) Within(group string) (list []overrides.Record) {
	for _, match := range s.table.Within(group) {
		list = append(list, match.Records(s.Now())...)
	}
	return s.concealAll(list)
}

// Rulings is enforce.Directory.Rulings.
func (s *Manager) Rulings(checks []transport.Check, pending []overrides.Record) []overrides.Ruling {
	pending = slices.Clone(pending)
	for i := range pending {
		pending[i] = s.asStored(pending[i])
	}
	rulings := s.directory.Rulings(checks, pending)
	for i, r := range rulings {
		rulings[i].Block, rulings[i].Override = s.concealed(r.Block), s.concealed(r.Override)
	}
	return rulings
}

// CounterKinds is overrides.Table.CounterKinds.
func (s *Manager) CounterKinds() []bucket.Limit { return s.table.CounterKinds() }
