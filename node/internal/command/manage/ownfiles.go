package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/overrides"
	"github.com/stint-limiter/stint/transport/policy"
)

// CheckOwnFiles returns an error if a node's own policy files are not the wanted ones. A rollback is urgent, so a
// member that does not respond promptly is left out.
func (s *Manager) CheckOwnFiles(ctx context.Context, want overrides.FileSums) error {
	if err := s.policies.CheckOwnFiles(want); err != nil {
		return fmt.Errorf("on %s, %w", s.node.Name(), err)
	}
	if want == nil {
		want = overrides.FileSums{}
	}
	ctx, cancel := context.WithTimeout(ctx, ownFilesTimeout)
	defer cancel()
	others := s.LivePeers()
	responses, _ := peerjson.QueryAll[trialResponse](ctx, s.query, others, peer.QueryTrial, trial{OwnFiles: want}, maxTrialValues)
	for i, r := range responses {
		if r.Rejection != "" {
			return fmt.Errorf("on %s, %s", others[i], r.Rejection)
		}
	}
	return nil
}

// ownFilesTimeout is enough to read a large table.
const ownFilesTimeout = 2 * time.Second

// OwnPolicies returns the policies of this node's own files.
func (s *Manager) OwnPolicies() []*policy.Policy { return s.policies.Local() }

// seenFiles returns overrides.Lineage.SeenFiles. A member that does not respond adds no files.
func (s *Manager) seenFiles(ctx context.Context, pushed string) []string {
	ctx, cancel := context.WithTimeout(ctx, ownFilesTimeout)
	defer cancel()
	sums := []string{pushed, s.policies.OwnSum()}
	responses, _ := peerjson.QueryAll[trialResponse](ctx, s.query, s.LivePeers(), peer.QueryTrial, trial{}, maxTrialValues)
	for _, r := range responses {
		sums = append(sums, cmp.Or(r.OwnSum, pushed))
	}
	slices.Sort(sums)
	return slices.Compact(sums)
}
