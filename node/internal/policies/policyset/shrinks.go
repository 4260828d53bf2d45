package policyset

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file keeps a reload from using a table file that was cut short, until an operator accepts it.

// A shrink is a table file that has lost many rows. It does not keep them in memory.
type shrink struct {
	policy, table string
	rows          int
	// kept is the table that stays in use.
	kept *table.Table
	// isAccepted says that only another table holds this one back.
	isAccepted bool
}

// refuseShrinks returns an error for each table file of reloaded policies that has lost many rows. The caller holds s.mu.
func (s *Set) refuseShrinks(reloaded []*policy.Policy, accepted []shrink) (problems yamlfile.Problems) {
	var all []shrink
	for _, found := range tablesync.Shrinks(policy.TablesOf(s.own...), policy.TablesOf(reloaded...), namesOf(reloaded)) {
		t := found.Next
		next := shrink{policy: t.Policy, table: t.Name, rows: t.Version().Rows, kept: found.Active}
		next.isAccepted = slices.ContainsFunc(accepted, func(a shrink) bool {
			return a.isAccepted && a.policy == next.policy && a.table == next.table && a.rows <= next.rows
		})
		all = append(all, next)
		if !next.isAccepted {
			problems = append(problems, yamlfile.Problem{
				File: t.PolicyFile(), Line: t.At.Line, Col: t.At.Column, Message: found.Err.Error(),
				Hint: "if that is intended, run stint table refresh " + t.Name + " --accept-shrink",
			})
		}
	}
	if len(problems) == 0 {
		all = nil
	}
	s.refused.Store(&all)
	return problems
}

func (s *Set) refusedShrinks() []shrink {
	if list := s.refused.Load(); list != nil {
		return *list
	}
	return nil
}

// An AcceptedTable is the result of [Set.AcceptShrink] for one table.
type AcceptedTable struct {
	Policy string `json:"policy"`
	Rows   int    `json:"rows"`
	// IsActive is false if the reload has failed for another reason.
	IsActive bool `json:"active"`
}

// AcceptShrink repeats a reload that has refused the file of a table. An empty policyName stands for all. It returns
// nothing if there was no such reload.
func (s *Set) AcceptShrink(ctx context.Context, policyName, tableName string) (results []AcceptedTable) {
	s.mu.Lock()
	defer s.mu.Unlock()
	shrinks := slices.Clone(s.refusedShrinks())
	for i := range shrinks {
		if t := &shrinks[i]; t.table == tableName && t.policy == cmp.Or(policyName, t.policy) {
			t.isAccepted = true
			results = append(results, AcceptedTable{Policy: t.policy, Rows: t.rows})
			s.log.Warn("table shrinks, as an operator has accepted", "policy", t.policy, "table", t.table, "to", t.rows)
		}
	}
	if results == nil {
		return nil
	}
	s.reload(ctx, shrinks)
	for i := range results {
		results[i].IsActive = !s.Failed()
	}
	return results
}

// HasRefusedTable reports whether an active policy uses an old version of a table, because a newer one has lost many rows.
func (s *Set) HasRefusedTable(p *policy.Policy) bool {
	isKept := func(refused shrink) bool { return slices.Contains(p.Tables(), refused.kept) }
	isShrink := func(status table.Status) bool {
		_, ok := errors.AsType[*tablesync.ShrinkError](status.Err)
		return ok
	}
	return slices.ContainsFunc(s.refusedShrinks(), isKept) || slices.ContainsFunc(tablesync.StatusOf(p.Tables()), isShrink)
}
