package manage

import (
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
	"github.com/stint-limiter/stint/node/internal/overrides"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy"
)

// A policy push has two phases:
//
//	stint policy push ─► a node ── trial: can you load these files? ─► each peer   one rejection cancels the push
//	                            ── the record with all files ────────► each peer   applies them before it responds
//
// A member that was down gets the record with its next sync, like overrides and blocks. If it
// cannot load the files, it keeps its active policies.

const (
	// trialTimeout is how long a member may fail to respond before the push is rejected. After a
	// crash, gossip takes 4 to 6 s to declare the member dead.
	trialTimeout = 8 * time.Second
	// trialRetryInterval is the time between two trials at an unresponsive member.
	trialRetryInterval = 200 * time.Millisecond
	// runningTimeout is how long peers may take to report their active policies.
	runningTimeout = 500 * time.Millisecond
	// maxRunningQueries bounds the peers that one call of RunningAt queries.
	maxRunningQueries = 100
	// maxTrialValues bounds the JSON values in a trial and in its response.
	maxTrialValues = 10_000
)

// A trial asks a member whether it can load some files. Without files, it only asks which policies
// are active.
type trial struct {
	overrides.Trial
	// OwnFiles asks instead whether its own files are these. OwnFilesOf is their policy, or "" for all.
	OwnFiles   overrides.FileSums `json:"own_files,omitzero"`
	OwnFilesOf string             `json:"own_files_of,omitempty"`
}

// A trialResponse is the response to a trial.
type trialResponse struct {
	overrides.Running
	// Rejection says why the member cannot load the files. It is empty if it can.
	Rejection string `json:"no,omitempty"`
	// Regions is Regions.Settings, or empty if the member is not joined with other regions.
	Regions string `json:"regions,omitempty"`
	// OwnSum identifies the member's own files, for a whole push.
	OwnSum string `json:"own_sum,omitempty"`
	// Node is nil in the response of release 0.11.0.
	Node *overrides.Node `json:"node,omitempty"`
}

func (s *Manager) handleTrial(_ peer.Member, q *trial) (trialResponse, error) {
	a := trialResponse{Running: s.policies.Running(), OwnSum: s.policies.OwnSum(), Node: s.policies.Node()}
	if s.regions != nil {
		a.Regions = s.regions.Settings()
	}
	if q.OwnFiles != nil {
		if err := s.policies.CheckOwnFiles(q.OwnFilesOf, q.OwnFiles); err != nil {
			a.Rejection = err.Error()
		}
	}
	if len(q.Files) == 0 {
		return a, nil
	}
	if err := s.trials.result(&q.Trial, s.policies.Try); err != nil {
		a.Rejection = err.Error()
	}
	return a, nil
}

// A trialCache remembers the result of a slow trial. Reading a large table can take longer than a
// query may, and the sender then asks again.
type trialCache struct {
	mu    sync.Mutex
	sum   [sha256.Size]byte
	err   error
	until time.Time
}

// slowTrial is the time from which the result of a trial may have come too late for its sender.
const slowTrial = 500 * time.Millisecond

func (c *trialCache) result(t *overrides.Trial, try func(*overrides.Trial) error) error {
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
	if time.Since(began) >= slowTrial {
		c.sum, c.err = sum, err
		c.until = time.Now().Add(trialTimeout)
	}
	return err
}

// Draft begins a change of policies. A member that does not respond promptly is not among the draft's nodes.
func (s *Manager) Draft(ctx context.Context) *overrides.Draft {
	ctx, cancel := context.WithTimeout(ctx, ownFilesTimeout)
	defer cancel()
	self, others := s.node.Name(), s.LivePeers()
	nodes := map[string]*overrides.Node{self: s.policies.Node()}
	responses, _ := peerjson.QueryAll[trialResponse](ctx, s.query, others, peer.QueryTrial, trial{}, maxTrialValues)
	for i, r := range responses {
		if r.Node != nil {
			nodes[others[i]] = r.Node
		}
	}
	d := overrides.NewDraft(s.table.Policies(), nodes)
	d.Older = s.liveOlderMembers()
	return d
}

// PreparePush completes a draft, and returns an error unless all nodes can apply it. It hashes the secrets in
// new files, and names the columns where it cannot. review gets the policies that would be active.
// It must not keep them, because the memory budget has room for only one new version.
func (s *Manager) PreparePush(ctx context.Context, d *overrides.Draft, review func([]*policy.Policy)) (inClear []string, err error) {
	asSent := overrides.Record{Kind: overrides.Policies, Key: overrides.PoliciesKey, Author: d.Author, Reason: d.Reason, Files: d.Files}
	asSent.Removed = d.Files == nil && d.Changes != nil // which needs no files
	if err := asSent.Valid(); err != nil {
		return nil, err
	}
	if inClear, err = s.policies.Prepare(d, len(s.membersThat(isOlder)) > 0, review); err != nil {
		return nil, overrides.RefusedError(s.node.Name() + ": " + err.Error())
	}
	stored := d.Record()
	if err = stored.Valid(); err == nil {
		err = stored.Files.CheckCompressed()
	}
	if err != nil {
		return nil, fmt.Errorf("with each secret replaced by its hash, and with the other pushed policies, %w", err)
	}
	if err := d.CheckProxies(); err != nil {
		return nil, err
	}
	if err := d.CheckOlderNodes(); err != nil {
		return nil, err
	}
	t := d.Trial()
	if loss := s.lossAtOlderMember(t); loss != "" {
		return nil, overrides.RefusedError(loss)
	}
	if len(t.Changed) == 0 {
		return nil, nil
	}
	if err := s.tryEverywhere(ctx, t); err != nil {
		s.log.Warn("policy push rejected", "author", d.Author, "error", err)
		return nil, err
	}
	return inClear, nil
}

// isOlder reports whether a member runs release 0.11.0.
func isOlder(m members.Member) bool { return !peer.HidesCredentials(m.Wire) }

func (s *Manager) liveOlderMembers() []string {
	return s.membersThat(func(m members.Member) bool { return m.Live() && isOlder(m) })
}

// lossAtOlderMember says which member would lose a policy of its own files through a push, or returns "".
func (s *Manager) lossAtOlderMember(t *overrides.Trial) string {
	older := s.liveOlderMembers()
	if loss := t.LossAtOlderNodes(); loss != "" && len(older) > 0 {
		return older[0] + ": " + loss
	}
	return ""
}

// Push stores a draft that PreparePush has accepted, and adds the versions that it replaces to the history.
func (s *Manager) Push(d *overrides.Draft) (overrides.PutResult, error) {
	var history []overrides.Record
	for _, v := range s.replacedBy(d) {
		records, err := s.table.Archive(v)
		if err != nil {
			return overrides.PutResult{}, fmt.Errorf("keep the active push for a rollback: %w", err)
		}
		history = append(history, records...)
	}
	var wg sync.WaitGroup // a member that does not respond must delay the push only once
	defer wg.Wait()
	for _, past := range history {
		wg.Go(func() {
			if _, err := s.Put(past); err != nil {
				s.log.Error("cannot add a push to the history", "push", past.Past.Push, "error", err)
			}
		})
	}
	result, err := s.Put(d.Record())
	if result.Newer != nil && result.Newer.Catalog != nil {
		result.Newer = winnerOver(d, result.Stamp, new(result.Newer.Pushes()))
	}
	return result, err
}

// replacedBy returns the versions that a draft replaces now. Another push may have been stored since it was begun.
func (s *Manager) replacedBy(d *overrides.Draft) (versions []overrides.Version) {
	current, r := d.Before, s.table.Policies()
	if r != nil && r.Catalog != nil {
		current = r.Pushes()
	}
	// Release 0.11.0 sees only whole pushes in the history. It would report one that is missing there as overruled.
	needsWhole := r != nil && !r.Removed && len(s.membersThat(isOlder)) > 0
	if needsWhole || (r != nil && r.Removed && r.Catalog == nil) {
		versions = append(versions, r.Whole())
	}
	for _, v := range d.Changes {
		versions = append(versions, current.Of(v.Policy))
	}
	return versions
}

// winnerOver describes the concurrent change of one of a draft's policies, or returns nil. Pushes of other
// policies replace the record too, but keep the draft's versions, which have this stamp.
func winnerOver(d *overrides.Draft, stamp int64, active *overrides.Pushes) *overrides.Record {
	for _, v := range d.Changes {
		if now := active.Of(v.Policy); now.Stamp != stamp || !now.Files.Equal(v.Files) {
			return &overrides.Record{Kind: overrides.Policies, Push: now.Push, Author: now.Author, Removed: now.Files == nil}
		}
	}
	return nil
}

// History is overrides.Table.History.
func (s *Manager) History() []overrides.PastPush { return s.table.History() }

// HistoryOf is overrides.Table.HistoryOf.
func (s *Manager) HistoryOf(active overrides.Part) []overrides.PastPush {
	return s.table.HistoryOf(active)
}

// FilesOf is overrides.Table.FilesOf.
func (s *Manager) FilesOf(p *overrides.PastPush) (overrides.Files, error) { return s.table.FilesOf(p) }

// tryAtPeers returns an overrides.RefusedError if a live member cannot load the files.
func (s *Manager) tryAtPeers(ctx context.Context, t *overrides.Trial) error {
	others := s.LivePeers()
	if len(others) == 0 {
		return nil
	}
	q := trial{Trial: *t}
	if len(s.membersThat(isOlder)) == 0 { // only those load the other teams' files too
		q.Files = t.ChangedFiles()
	}
	question, err := json.Marshal(q)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	rejections := make([]string, len(others))
	wait.All(len(others), maxParallelPushes, func(i int) {
		if why := s.tryAt(ctx, others[i], question); why != "" {
			rejections[i] = others[i] + ": " + why
		}
	})
	rejections = slices.DeleteFunc(rejections, func(s string) bool { return s == "" })
	if len(rejections) > 0 {
		return overrides.RefusedError(strings.Join(rejections[:min(len(rejections), 5)], "; "))
	}
	return nil
}

// tryAt returns why a member cannot load the files, or "" if it can or is gone.
func (s *Manager) tryAt(ctx context.Context, member string, question json.RawMessage) (why string) {
	responded := wait.Until(ctx, trialRetryInterval, func() bool {
		var a trialResponse
		err := s.query.Query(ctx, member, peer.QueryTrial, question, &a, maxTrialValues)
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

// Policies returns the record of the pushed policies, or nil.
func (s *Manager) Policies() *overrides.Record { return s.table.Policies() }

// Running says which policies are active on this node.
func (s *Manager) Running() overrides.Running { return s.policies.Running() }

// RunningAt queries the active policies of other members. It omits those that do not respond in time.
func (s *Manager) RunningAt(ctx context.Context, members []string) map[string]overrides.Running {
	names := s.LivePeers()
	members = slices.DeleteFunc(slices.Clone(members), func(name string) bool { return !slices.Contains(names, name) })
	members = members[:min(len(members), maxRunningQueries)]
	ctx, cancel := context.WithTimeout(ctx, runningTimeout)
	defer cancel()
	responses, errs := peerjson.QueryAll[trialResponse](ctx, s.query, members, peer.QueryTrial, trial{}, maxTrialValues)
	running := map[string]overrides.Running{}
	for i, a := range responses {
		if errs[i] == nil {
			running[members[i]] = a.Running
		}
	}
	return running
}
