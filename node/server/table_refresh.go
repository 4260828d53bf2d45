package server

import (
	"context"
	"errors"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
)

// maxShrinkValues bounds the JSON values of a peer.QueryShrink and of its reply.
const maxShrinkValues = 10_000

// An acceptedShrink is a peer.QueryShrink.
type acceptedShrink struct {
	Policy string `json:"policy,omitempty"`
	Table  string `json:"table"`
}

// refreshTables fetches tables from their URLs. With acceptShrink, it also activates the table files of that name that
// nodes have refused.
func (s *Server) refreshTables(ctx context.Context, policy, table string, acceptShrink bool) ([]tablesync.Refreshed, error) {
	results, err := s.tables.Refresh(ctx, policy, table, acceptShrink)
	if !acceptShrink || (err != nil && !errors.Is(err, tablesync.ErrNoTable)) {
		return results, err
	}
	if results = append(results, s.acceptShrinkOfFiles(ctx, &acceptedShrink{policy, table})...); len(results) == 0 {
		return nil, err
	}
	return results, nil
}

// acceptShrinkOfFiles asks every node, because each reloads its own files.
func (s *Server) acceptShrinkOfFiles(ctx context.Context, q *acceptedShrink) (results []tablesync.Refreshed) {
	members := slices.Clone(s.manager.LivePeers())
	replies, errs := peerjson.QueryAll[[]policyset.AcceptedTable](ctx, s.node.Query, members, peer.QueryShrink, q, maxShrinkValues)
	var silent []tablesync.Miss
	for i, err := range errs {
		if err != nil && !errors.Is(err, peer.ErrRefused) { // a release without this query refuses no file
			silent = append(silent, tablesync.Miss{Peer: members[i], Reason: tablesync.Refused, Refusal: "it has not confirmed the reload"})
		}
	}
	members = append(members, s.c.Name)
	replies = append(replies, s.policies.AcceptShrink(s.tasks.Running, q.Policy, q.Table))
	for i, tables := range replies {
		for _, t := range tables {
			at := slices.IndexFunc(results, func(r tablesync.Refreshed) bool { return r.Policy == t.Policy })
			if at < 0 {
				at = len(results)
				results = append(results, tablesync.Refreshed{Policy: t.Policy, Table: q.Table, Rows: t.Rows, IsChanged: true, Missed: slices.Clone(silent)})
			}
			if !t.IsActive {
				miss := tablesync.Miss{Peer: members[i], Reason: tablesync.Refused, Refusal: "its reload fails for another reason, which its log has"}
				results[at].Missed = append(results[at].Missed, miss)
			}
		}
	}
	return results
}

func (s *Server) acceptOwnShrink(_ peer.Member, q *acceptedShrink) ([]policyset.AcceptedTable, error) {
	return s.policies.AcceptShrink(s.tasks.Running, q.Policy, q.Table), nil
}
