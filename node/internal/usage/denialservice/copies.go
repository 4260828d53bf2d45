package denialservice

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
)

// successors returns the members that can keep copies. The next one by name is first, so that each keeps
// those of one other.
func (s *Service) successors() []members.Member {
	var after, before []members.Member
	byName := func(a, b members.Member) int { return cmp.Compare(a.Name, b.Name) }
	for _, m := range slices.SortedFunc(slices.Values(s.config.View().Members), byName) {
		switch {
		case !m.Live() || m.Leaving:
		case m.Name > s.config.Name:
			after = append(after, m)
		case m.Name < s.config.Name:
			before = append(before, m)
		}
	}
	return append(after, before...)
}

// replicate sends the successor what it lacks of this node's own logs.
func (s *Service) replicate(ctx context.Context) {
	successors := s.successors()
	if len(successors) == 0 {
		return
	}
	next := successors[0]
	unsent := s.config.Store.TakeUnsent(s.replica != next.StartID)
	s.replica = next.StartID
	if s.send(ctx, next.Name, unsent) != nil {
		s.replica = 0 // the next round sends all logs
	}
}

// HandOver sends all logs to a member that stays, because this node may not return. Call it once the node
// serves no more checks.
func (s *Service) HandOver(ctx context.Context) {
	var err error
	for _, m := range s.successors() {
		if err = s.send(ctx, m.Name, s.config.Store.All()); err == nil || ctx.Err() != nil {
			break
		}
	}
	if err != nil {
		s.config.Log.Info("recent denials not handed over", "reason", err, "hint", "stint explain may lack some until this node returns with its --data")
	}
}

func (s *Service) send(ctx context.Context, member string, batches iter.Seq[*denials.Batch]) error {
	for b := range batches {
		if err := s.config.Query.Query(ctx, member, peer.QueryDenials, request{Copies: b}, new(denials.Batch), peerjson.MaxValues); err != nil {
			return err
		}
	}
	return nil
}
