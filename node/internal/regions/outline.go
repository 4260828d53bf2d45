package regions

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A Change is an operator's record, without its content.
type Change struct {
	Kind    string `json:"kind"`
	Key     string `json:"key"`
	Policy  string `json:"policy,omitempty"`
	Rule    string `json:"rule,omitempty"`
	Stamp   int64  `json:"stamp"`
	Removed bool   `json:"removed,omitempty"`
}

// policiesKind stands for all records of pushes in Outline.Changes.
const policiesKind = "policies"

// An Outline is what another region must know of a state before it merges that for the first time.
type Outline struct {
	// Joins has the keys of the records of facts.Join.
	Joins []string `json:"joins,omitempty"`
	// Changes has the first few of all Count changes.
	Changes []Change `json:"changes,omitempty"`
	Count   int      `json:"count,omitempty"`
	// Policies has the last change of each policy, in place of the one of that kind in Changes.
	Policies []Change `json:"policies,omitempty"`
}

// Group returns the ID of the regions that share the state, which is the join of their oldest member. It is ""
// before the first join.
func (o *Outline) Group() string {
	if len(o.Joins) == 0 {
		return ""
	}
	return slices.MinFunc(o.Joins, func(a, b string) int {
		return cmp.Or(cmp.Compare(facts.ServesSince(a), facts.ServesSince(b)), cmp.Compare(a, b))
	})
}

// StartOf returns since when a region of the group serves, in Unix seconds.
func (o *Outline) StartOf(region string) (since int64, isKnown bool) {
	since = math.MaxInt64
	for _, key := range o.Joins {
		if strings.HasPrefix(key, region+"/") {
			since = min(since, facts.ServesSince(key))
		}
	}
	return since, since < math.MaxInt64
}

// outlineOf describes a state with at most n of its changes.
func outlineOf(s *state.State, n int) (o Outline) {
	o.Joins = s.Facts.Joins()
	var changes []Change
	pushed := s.Pushes.Snapshot()
	if last := pushed.Last(); last.Step.Stamp != 0 {
		changes = append(changes, Change{Kind: policiesKind, Key: policiesKind, Stamp: last.Step.Stamp, Removed: len(pushed.PushedPolicies()) == 0})
	}
	for _, e := range s.WithEffect(replica.SetsLimits, replica.Denies, replica.Notifies) {
		if !pushes.IsPush(e.Value) {
			changes = append(changes, Change{e.Kind, e.Key, e.Policy, e.Rule, e.Stamp, e.Removed})
		}
	}
	o.Count = len(changes)
	if n == 0 {
		return o
	}
	order := map[string]int{}
	for i, kind := range s.Kinds() {
		order[kind.Name] = i
	}
	slices.SortFunc(changes, func(a, b Change) int {
		return cmp.Or(order[a.Kind]-order[b.Kind], cmp.Compare(a.Key, b.Key), cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Rule, b.Rule))
	})
	o.Changes = changes[:min(len(changes), n)]
	for _, v := range pushed.Versions {
		o.Policies = append(o.Policies, Change{Kind: policiesKind, Key: policiesKind, Policy: v.Policy, Stamp: v.Step.Stamp, Removed: v.State != pushes.Pushed})
	}
	return o
}
