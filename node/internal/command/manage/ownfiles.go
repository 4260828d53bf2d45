package manage

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
)

// CheckOwnFiles returns an error if a node's own files of a policy are not the wanted ones. A rollback is urgent, so
// a member that does not respond promptly is left out.
func (s *Manager) CheckOwnFiles(ctx context.Context, name string, want pushes.FileSums) error {
	if err := s.policies.CheckOwnFiles(name, want); err != nil {
		return fmt.Errorf("on %s, %w", s.node.Name(), err)
	}
	if want == nil {
		want = pushes.FileSums{}
	}
	ctx, cancel := context.WithTimeout(ctx, ownFilesTimeout)
	defer cancel()
	others := s.LivePeers()
	responses, _ := peerjson.QueryAll[preflightResponse](ctx, s.query, others, peer.QueryPreflight, preflight{OwnFiles: want, OwnFilesOf: name}, maxPreflightValues)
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

// DefaultPolicies is policyset.Set.DefaultNames.
func (s *Manager) DefaultPolicies() (defaults, ofProxy []string) { return s.policies.DefaultNames() }

// PushOf is policyset.Set.PushOf.
func (s *Manager) PushOf(name string) int64 { return s.policies.PushOf(name) }
