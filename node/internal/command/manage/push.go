package manage

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy"
)

// A policy push has two phases:
//
//	stint policy push ─► a node ── preflight: can you load these files? ─► each peer   one rejection cancels the push
//	                            ── its head, version and files ──────────► each peer   applies them before it responds
//
// A member that was down gets the records with its next sync, like overrides and blocks. If it
// cannot load the files, it keeps its active policies.

const (
	// preflightTimeout is how long a member may fail to respond before the push is rejected. After a
	// crash, gossip takes 4 to 6 s to declare the member dead.
	preflightTimeout = 8 * time.Second
	// preflightRetryInterval is the time between two preflights at an unresponsive member.
	preflightRetryInterval = 200 * time.Millisecond
	// runningTimeout is how long peers may take to report their active policies.
	runningTimeout = 500 * time.Millisecond
	// maxRunningQueries bounds the peers that one call of RunningAt queries.
	maxRunningQueries = 100
	// maxPreflightValues bounds the JSON values in a preflight and in its response.
	maxPreflightValues = 10_000
)

// A preflight asks a member whether it can load some files. Without files, it only asks which policies
// are active.
type preflight struct {
	pushes.Preflight
	// OwnFiles asks instead whether its own files are these. OwnFilesOf is their policy.
	OwnFiles   pushes.FileSums `json:"own_files,omitzero"`
	OwnFilesOf string          `json:"own_files_of,omitempty"`
}

// A preflightResponse is the response to a preflight.
type preflightResponse struct {
	pushes.Running
	// Rejection says why the member cannot load the files. It is empty if it can.
	Rejection string `json:"no,omitempty"`
	// Regions is Regions.Settings, or empty if the member is not joined with other regions.
	Regions string       `json:"regions,omitempty"`
	Node    *pushes.Node `json:"node,omitempty"`
}

func (s *Manager) handlePreflight(_ peer.Member, q *preflight) (preflightResponse, error) {
	a := preflightResponse{Running: s.policies.Running(), Node: s.policies.Node()}
	if s.regions != nil {
		a.Regions = s.regions.Settings()
	}
	if q.OwnFiles != nil {
		if err := s.policies.CheckOwnFiles(q.OwnFilesOf, q.OwnFiles); err != nil {
			a.Rejection = err.Error()
		}
	}
	if err := s.try(&q.Preflight); err != nil {
		a.Rejection = err.Error()
	}
	return a, nil
}

// try returns an error if this node cannot load the files of a preflight.
func (s *Manager) try(t *pushes.Preflight) error {
	if len(t.Files) == 0 {
		return nil
	}
	return s.preflights.result(t, s.policies.Try)
}

// A preflightCache remembers the result of a slow preflight. Reading a large table can take longer than a
// query may, and the sender then asks again.
type preflightCache struct {
	mu    sync.Mutex
	sum   [sha256.Size]byte
	err   error
	until time.Time
}

// slowPreflight is the time from which the result of a preflight may have come too late for its sender.
const slowPreflight = 500 * time.Millisecond

func (c *preflightCache) result(t *pushes.Preflight, try func(*pushes.Preflight) error) error {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q\n", t.Changed, t.Ended)
	for _, f := range t.Files {
		fmt.Fprintf(h, "%q %d\n", f.Name, len(f.Text))
		h.Write(f.Text)
	}
	sum := [sha256.Size]byte(h.Sum(nil))
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if sum == c.sum && began.Before(c.until) {
		return c.err
	}
	err := try(t)
	if time.Since(began) >= slowPreflight {
		c.sum, c.err = sum, err
		c.until = time.Now().Add(preflightTimeout)
	}
	return err
}

// Draft begins a change of policies. A member that does not respond promptly is not among the draft's nodes.
func (s *Manager) Draft(ctx context.Context) *pushes.Draft {
	ctx, cancel := context.WithTimeout(ctx, ownFilesTimeout)
	defer cancel()
	self, others := s.node.Name(), s.LivePeers()
	nodes := map[string]*pushes.Node{self: s.policies.Node()}
	responses, _ := peerjson.QueryAll[preflightResponse](ctx, s.query, others, peer.QueryPreflight, preflight{}, maxPreflightValues)
	for i, r := range responses {
		if r.Node != nil {
			nodes[others[i]] = r.Node
		}
	}
	d := pushes.NewDraft(s.Pushes(), nodes)
	d.LacksNodes = s.regions != nil || len(nodes) <= len(s.servingPeers())
	return d
}

// PreparePush completes a draft, and returns an error unless all nodes can apply it. It hashes the secrets in
// new files, and names the columns where it cannot. review gets the policies that would be active.
// It must not keep them, because the memory budget has room for only one new version.
func (s *Manager) PreparePush(ctx context.Context, d *pushes.Draft, review func([]*policy.Policy)) (inClear []string, err error) {
	if err := d.Valid(); err != nil {
		return nil, err
	}
	if older := s.olderMember(); older != "" {
		return nil, pushes.RefusedError(pushes.RejectionByOlder(older))
	}
	if inClear, err = s.policies.Prepare(d, review); err != nil {
		return nil, pushes.RefusedError(s.node.Name() + ": " + err.Error())
	}
	if err := cmp.Or(d.CheckSize(), d.CheckProxies()); err != nil {
		return nil, err
	}
	if err := s.tryEverywhere(ctx, d.Preflight()); err != nil {
		s.log.Warn("policy push rejected", "author", d.Author, "error", err)
		return nil, err
	}
	return inClear, nil
}

// olderMember names a live member that would not apply this release's pushes, or returns "".
func (s *Manager) olderMember() string {
	older := s.membersThat(func(m members.Member) bool { return m.Live() && !peer.ReadsPushVersions(m.Wire) })
	if len(older) == 0 {
		return ""
	}
	return older[0]
}

// Push stores a draft that PreparePush has accepted, and sends it to all members.
func (s *Manager) Push(d *pushes.Draft) (state.Receipt, error) {
	entries, err := s.state.Pushes.Commit(s.Now(), d)
	if err != nil {
		return state.Receipt{}, err
	}
	receipt := s.deliver(entries)
	isCurrent := func(name string) bool { // a region is no member, so its release is unknown
		m, isMember := s.view().Get(name)
		return isMember && peer.ReadsPushVersions(m.Wire)
	}
	if doubtful := slices.DeleteFunc(slices.Clone(receipt.Missed), isCurrent); len(doubtful) > 0 {
		receipt.Caveat = cmp.Or(receipt.Caveat, "if "+doubtful[0]+" returns with release 0.12.0, it applies this change only once it is upgraded")
	}
	return receipt, nil
}

// Pushes returns the pushed policies and their history.
func (s *Manager) Pushes() *pushes.Snapshot { return s.state.Pushes.Snapshot() }

// tryAtPeers returns an pushes.RefusedError if a live member cannot load the files.
func (s *Manager) tryAtPeers(ctx context.Context, t *pushes.Preflight) error {
	others := s.LivePeers()
	if len(others) == 0 || len(t.Files) == 0 {
		return nil
	}
	q := preflight{Preflight: *t}
	q.Files = t.ChangedFiles()
	question, err := json.Marshal(q)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, preflightTimeout)
	defer cancel()
	rejections := make([]string, len(others))
	wait.All(len(others), maxParallelPushes, func(i int) {
		if why := s.tryAt(ctx, others[i], question); why != "" {
			rejections[i] = others[i] + ": " + why
		}
	})
	rejections = slices.DeleteFunc(rejections, func(s string) bool { return s == "" })
	if len(rejections) > 0 {
		return pushes.RefusedError(strings.Join(rejections[:min(len(rejections), 5)], "; "))
	}
	return nil
}

// tryAt returns why a member cannot load the files, or "" if it can or is gone.
func (s *Manager) tryAt(ctx context.Context, member string, question json.RawMessage) (why string) {
	responded := wait.Until(ctx, preflightRetryInterval, func() bool {
		var a preflightResponse
		err := s.query.Query(ctx, member, peer.QueryPreflight, question, &a, maxPreflightValues)
		if err == nil {
			why = a.Rejection
			return true
		}
		if errors.Is(err, peer.ErrRefused) {
			why = err.Error()
			return true
		}
		m, listed := s.view().Get(member)
		// A refused connection means that the process has exited, which gossip may not know yet.
		return !listed || !m.Live() || errors.Is(err, syscall.ECONNREFUSED)
	})
	if !responded {
		return "no response, so it may still enforce its old policies: repair or stop it, and push again"
	}
	return why
}

// Running says which policies are active on this node.
func (s *Manager) Running() pushes.Running { return s.policies.Running() }

// RunningAt queries the active policies of other members. It omits those that do not respond in time.
func (s *Manager) RunningAt(ctx context.Context, members []string) map[string]pushes.Running {
	names := s.LivePeers()
	members = slices.DeleteFunc(slices.Clone(members), func(name string) bool { return !slices.Contains(names, name) })
	members = members[:min(len(members), maxRunningQueries)]
	ctx, cancel := context.WithTimeout(ctx, runningTimeout)
	defer cancel()
	responses, errs := peerjson.QueryAll[preflightResponse](ctx, s.query, members, peer.QueryPreflight, preflight{}, maxPreflightValues)
	running := map[string]pushes.Running{}
	for i, a := range responses {
		if errs[i] == nil {
			running[members[i]] = a.Running
		}
	}
	return running
}
