package manage

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport"
)

// Joined regions have one state of records. Another region is like a peer, except that any of its
// nodes may respond, and passes a change on to the others.

// Regions are the other regions.
type Regions interface {
	// Settings describes --region and --regions. All members should have the same.
	Settings() string
	// Push sends new records to each region, and returns those that did not respond.
	Push(q replica.Request) (missed []string)
	// Try returns why regions cannot apply a push. One that does not respond rejects nothing.
	Try(ctx context.Context, t *pushes.Preflight) (rejections []string)
	// Resets returns the records that reset counters in the other regions.
	Resets(peeks []transport.Check) []*facts.Reset
	// ApplyReset is called for each new record of that kind. isFromRegion says that it has just entered
	// this region.
	ApplyReset(r *facts.Reset, isFromRegion bool)
}

// spreadTimeout is how long another region waits for its change to reach this node's peers.
const spreadTimeout = 500 * time.Millisecond

var errUnchecked = errors.New("the node does not know yet whether its stored data belongs to its cluster")

// JoinRegions makes operators' changes reach other regions. Call it before Run.
func (s *Manager) JoinRegions(r Regions) { s.regions = r }

// RegionSettingsAt returns Regions.Settings of a member, or "" if it has no other regions.
func (s *Manager) RegionSettingsAt(ctx context.Context, member string) (string, error) {
	var a preflightResponse
	err := s.query.Query(ctx, member, peer.QueryPreflight, preflight{}, &a, maxPreflightValues)
	return a.Regions, err
}

// HandleRegionRequest responds to the sync or the push of another region.
func (s *Manager) HandleRegionRequest(region string, q *replica.Request) (replica.Response, error) {
	if s.isUnchecked() {
		return replica.Response{}, errUnchecked
	}
	r, accepted, err := s.state.HandleRequest(s.Now(), q)
	s.applyFromRegion(accepted, region)
	if len(accepted) == 0 {
		return r, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), spreadTimeout)
	defer cancel()
	others := s.LivePeers()
	wait.All(len(others), maxParallelPushes, func(i int) {
		// A peer that misses it gets it with its next sync.
		_ = s.query.Query(ctx, others[i], peer.QueryOverrides, q, new(replica.Response), peerjson.MaxValues)
	})
	return r, err
}

// SyncWithRegion makes the state equal to that of another region. isStuck says that they still differ.
func (s *Manager) SyncWithRegion(region string, send func(replica.Request) (replica.Response, error)) (isStuck bool, err error) {
	if s.isUnchecked() {
		return false, errUnchecked
	}
	changed, differed, err := s.syncUntilEqual(send, func(accepted []*replica.Entry) { s.applyFromRegion(accepted, region) })
	return differed && !changed, err
}

func (s *Manager) applyFromRegion(accepted []*replica.Entry, region string) {
	s.applyResets(accepted, true)
	s.activate(accepted, "region "+region)
}

func (s *Manager) applyResets(records []*replica.Entry, isFromRegion bool) {
	for _, e := range records {
		if r, is := e.Value.(*facts.Reset); is && s.regions != nil && r.IsActive(s.Now()) {
			s.regions.ApplyReset(r, isFromRegion)
		}
	}
}

// resetInRegions sends a reset to the other regions.
func (s *Manager) resetInRegions(peeks []transport.Check) {
	resets := s.regions.Resets(peeks)
	for _, r := range resets {
		s.regions.ApplyReset(r, false)
	}
	for _, r := range resets {
		if _, err := s.Write(r); err != nil {
			s.log.Error("cannot send a reset to other regions", "error", err)
		}
	}
}

// tryEverywhere returns an pushes.RefusedError if a node of any region cannot load the files.
func (s *Manager) tryEverywhere(ctx context.Context, t *pushes.Preflight) error {
	if err := s.tryAtPeers(ctx, t); err != nil || s.regions == nil {
		return err
	}
	if rejections := s.regions.Try(ctx, t); len(rejections) > 0 {
		return pushes.RefusedError(strings.Join(rejections, "; "))
	}
	return nil
}

// TryInRegion returns why a node of this region cannot load the files of another region's push, or "".
func (s *Manager) TryInRegion(ctx context.Context, t *pushes.Preflight) (rejection string) {
	if older := s.olderMember(); older != "" && t.HasVersions {
		return pushes.RejectionByOlder(older)
	}
	if err := s.try(t); err != nil {
		return s.node.Name() + ": " + err.Error()
	}
	err := s.tryAtPeers(ctx, t)
	if refused, is := errors.AsType[pushes.RefusedError](err); is {
		return string(refused)
	}
	return ""
}
