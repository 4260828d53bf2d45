package command

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

// Holders know counters only by their hashes, so none can list those of a network or a wildcard. This
// file finds such a group's callers in the usage history, as far back as one of its limits remembers.

const (
	// maxGroup bounds the callers of one command, and so its memory.
	maxGroup = 100_000
	// groupBatch is how many callers are changed together.
	groupBatch = 500
	// No batch begins after groupTimeout. Commands wait for 20 seconds.
	groupTimeout = 14 * time.Second
	// maxHostBits is the size of the largest IPv4 network whose addresses can all be tried: a /20.
	maxHostBits = 12
)

// A group has the callers of a subject. It is the usagehistory.Sink of the search for them.
type group struct {
	subject  *subject
	now      func() time.Time
	deadline time.Time
	has      func(key string) bool
	rules    map[string][]usage.Rule // under which each caller was counted
	// unlisted are the rules that had more callers than the history keeps.
	unlisted []usage.Rule
	// shortfall says why the search has skipped callers, and doubt why it may have. Both may be "".
	shortfall, doubt string
	// left are the callers for which batches had no time.
	left []string
}

// findGroup returns the callers of a subject that may have a counter or a lockout under some limits.
func (st *State) findGroup(s *subject, limits []transport.Limit) *group {
	now := st.Now()
	g := &group{subject: s, now: st.Now, deadline: now.Add(groupTimeout), rules: map[string][]usage.Rule{}}
	for _, e := range s.reached {
		g.add(e.Key, e.Rule)
	}
	if !s.Group || len(limits) == 0 {
		return g
	}
	g.has = overrides.Applies(s.spellings())
	query := usagehistory.Query{From: now.Add(-memoryOf(limits) - time.Minute), To: now}
	result, err := st.SearchHistory(&usagehistory.Export{Query: query, Sink: g})
	g.unlisted = slices.DeleteFunc(g.unlisted, func(r usage.Rule) bool {
		return !slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Policy == r.Policy && l.Rule == r.Rule })
	})
	switch {
	case err != nil:
		g.shortfall = "the search of the usage history has ended early: " + err.Error()
	case len(g.unlisted) > 0 && !g.addAllAddresses():
		g.shortfall = fmt.Sprintf("rule %q has had more callers than the usage history keeps (--usage-keys), so the quietest are unknown", g.unlisted[0].Rule)
	case len(result.Absent) > 0:
		g.doubt = "the usage history lacks requests of " + strings.Join(result.Absent, ", ") + ", so a caller that sent no others is left out"
	}
	return g
}

// groupLimits returns the limits that may count a subject, among those that a request selects.
func (s *subject) groupLimits(o *request) []transport.Limit {
	limits := slices.Concat(s.Possible, s.sent)
	for _, c := range s.Own {
		limits = append(limits, c.Limits...) // under the group's override
	}
	for _, p := range s.programs {
		limits = append(limits, limitsOfProgram(p)...)
	}
	return slices.DeleteFunc(limits, func(l transport.Limit) bool { return !o.selects(s, &l) })
}

// memoryOf returns for how long a request can affect later ones. It is at least a day, because a
// caller's own override can have a longer window than its rule.
func memoryOf(limits []transport.Limit) time.Duration {
	longest := 24 * time.Hour
	for _, l := range limits {
		longest = max(longest, knownrules.Memory([]bucket.Limit{l.Limit}))
	}
	return longest
}

func (g *group) add(key string, rule usage.Rule) {
	if !slices.Contains(g.rules[key], rule) {
		g.rules[key] = append(g.rules[key], rule)
	}
}

// addAllAddresses adds every address if the group is a small IPv4 network, and reports whether it is.
func (g *group) addAllAddresses() bool {
	network, ok := caller.Address([]byte(g.subject.Keys[0]))
	if !ok || !network.Addr().Is4() || network.Bits() < 32-maxHostBits {
		return false
	}
	for at := network.Masked().Addr(); network.Contains(at); at = at.Next() {
		for _, rule := range g.unlisted {
			g.add("ip="+at.String(), rule)
			if rule.Policy == "" {
				g.add(at.String(), rule)
			}
		}
	}
	return true
}

var errGroupTooLarge = errors.New("more than 100,000 callers match")

func (g *group) Rows(_, _ time.Time, rows []usagehistory.ExportedRow) error {
	for i := range rows {
		row := &rows[i]
		if !g.has(row.Key) {
			continue
		}
		if len(g.rules) == maxGroup && g.rules[row.Key] == nil {
			return errGroupTooLarge
		}
		g.add(row.Key, row.Rule)
	}
	return nil
}

func (g *group) EndPeriod(p *usagehistory.ResultPeriod) error {
	for _, total := range p.Unlisted {
		g.unlisted = append(g.unlisted, total.Rule)
	}
	return nil
}

func (g *group) Progress() error { return nil }

// batches yields subjects with some of the callers each. A single caller is one batch.
func (g *group) batches() iter.Seq[*subject] {
	return func(yield func(*subject) bool) {
		if !g.subject.Group || len(g.rules) == 0 {
			yield(g.subject)
			return
		}
		for keys := range slices.Chunk(slices.Sorted(maps.Keys(g.rules)), groupBatch) {
			if g.now().After(g.deadline) {
				g.left = append(g.left, keys...)
				continue
			}
			batch := *g.subject
			batch.Terms = nil
			batch.reached = nil
			for _, key := range keys {
				for _, rule := range g.rules[key] {
					batch.reached = append(batch.reached, usage.Entry{Key: key, Rule: rule})
				}
			}
			if !yield(&batch) {
				return
			}
		}
	}
}

// failure says which callers the batches have left out, or returns "".
func (g *group) failure() string {
	reasons := g.shortfall
	if len(g.left) > 0 {
		reasons = joinNotes(reasons, fmt.Sprintf("there was no time for %d more, from %s on", len(g.left), g.left[0]))
	}
	if reasons == "" {
		return ""
	}
	return reasons + ". Specify a smaller group, or each caller"
}
