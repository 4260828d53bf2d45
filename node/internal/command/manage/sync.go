package manage

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Run synchronizes the state with the peers' and prunes it, until running ends. The node is not
// ready before the initial sync, and before beforeReady has returned, which sees the pushed policies.
func (s *Manager) Run(running context.Context, beforeReady func(context.Context)) {
	began := time.Now()
	synced := s.initialSync(running)
	if running.Err() != nil {
		return
	}
	s.finishStartup(began)
	s.followPushes() // a push that a peer has just delivered may not be active yet
	beforeReady(running)
	s.node.SetObstacle(node.CauseOverrides, "")
	if synced {
		s.renewFile()
	}
	s.listRulesOfStored()
	idle, pause := 0, syncInterval
	next, prune := time.NewTimer(pause), time.NewTicker(time.Minute)
	defer next.Stop()
	defer prune.Stop()
	for {
		select {
		case <-running.Done():
			return
		case <-prune.C:
			s.state.Prune(s.Now())
			s.listRulesOfStored() // a node of release 0.12.0 may have written more
			continue
		case <-next.C:
		}
		s.logOverruled()
		switch changed, differed, err := s.syncWithPeer(); {
		case err != nil:
			s.log.Debug("cannot synchronize overrides and blocks", "error", err)
		case differed && !changed:
			idle++
		default:
			idle, pause = 0, syncInterval
			if !differed {
				s.notePushConflicts()
			}
		}
		if idle > backOffAfter {
			pause = min(2*pause, maxSyncInterval)
		}
		next.Reset(pause)
	}
}

// syncWithPeer makes the state equal to that of a random peer, unless all heartbeats carry the same
// checksum.
func (s *Manager) syncWithPeer() (changed, differed bool, err error) {
	others := slices.DeleteFunc(s.LivePeers(), s.node.HasSameOverrides)
	if len(others) == 0 {
		return false, false, nil
	}
	with := others[rand.IntN(len(others))]
	return s.syncUntilEqual(
		func(q replica.Request) (replica.Response, error) { return s.call(with, q) },
		func(accepted []*replica.Entry) { s.applyAccepted(accepted, with) })
}

// syncUntilEqual repeats a sync until nothing changes, because one round transfers only a few messages.
func (s *Manager) syncUntilEqual(
	send func(replica.Request) (replica.Response, error), apply func(accepted []*replica.Entry),
) (changed, differed bool, err error) {
	for {
		taken := 0 // records that the peer accepted
		accepted, differs, err := s.state.Sync(s.Now(), func(q replica.Request) (replica.Response, error) {
			r, err := send(q)
			taken += r.Accepted
			return r, err
		})
		apply(accepted)
		moved := len(accepted) > 0 || taken > 0
		changed, differed = changed || moved, differed || differs
		if err != nil || !moved {
			return changed, differed, err
		}
	}
}

var errMerging = errors.New("two clusters are merging; try again in a few seconds")

func (s *Manager) mustWaitFor(member string) bool {
	return s.isMergingWith != nil && s.isMergingWith(member)
}

func (s *Manager) call(member string, q replica.Request) (r replica.Response, err error) {
	if s.mustWaitFor(member) {
		return r, errMerging
	}
	return r, s.query.Query(context.Background(), member, peer.QueryOverrides, q, &r, peerjson.MaxValues)
}

// handleRequest responds to a peer's sync or push.
func (s *Manager) handleRequest(from peer.Member, q *replica.Request) (replica.Response, error) {
	if s.mustWaitFor(from.Name) {
		return replica.Response{}, errMerging
	}
	starting := !s.Synchronized() // read first, because the state may be completed after this response
	r, accepted, err := s.state.HandleRequest(s.Now(), q)
	r.Starting = starting
	s.applyAccepted(accepted, from.Name)
	return r, err
}

// HandleQueries makes the node respond to its peers' queries about overrides and pushed policies.
func (s *Manager) HandleQueries(server *peer.Server) {
	server.HandleQuery(peer.QueryOverrides, peerjson.Handler(peerjson.MaxValues, s.handleRequest))
	server.HandleQuery(peer.QueryPreflight, peerjson.Handler(maxPreflightValues, s.handlePreflight))
}

// HandOver gives a peer the records that only this node has, before the node leaves.
func (s *Manager) HandOver(ctx context.Context) {
	for _, member := range s.membersThat(func(m members.Member) bool { return m.Live() && !m.Leaving }) {
		_, _, err := s.syncUntilEqual(
			func(q replica.Request) (r replica.Response, err error) {
				err = s.query.Query(ctx, member, peer.QueryOverrides, q, &r, peerjson.MaxValues)
				return r, err
			},
			func(accepted []*replica.Entry) { s.applyAccepted(accepted, member) })
		if err == nil || ctx.Err() != nil {
			return
		}
	}
}

func (s *Manager) listRulesOfStored() {
	hasChanged, err := s.state.Overrides.ListRulesOfStored(s.Now(), s.policies.All())
	if err != nil {
		s.log.Warn("cannot list the rules of stored overrides", "error", err, "hint", "set those overrides again before you add a rule")
	}
	if hasChanged {
		s.saver.SaveNow()
	}
}
