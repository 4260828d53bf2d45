package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
)

// A deploy can rename a rule in code, and its overrides do not follow. No node can tell a new name from a new
// application, but it knows when each rule had its first and its latest check. This file reports those times.

const (
	// minSilence is longer than a node's view of another node's checks can be behind.
	minSilence = 15 * time.Minute
	// maxDeploy is how long the rules of two versions of an application may both be in use.
	maxDeploy = 15 * time.Minute
)

// A ruleUse says when the rule that a record names was last used.
type ruleUse struct {
	policy string // code, or that of a key_prefix
	// lastCheck is in Unix milliseconds, and 0 if the nodes know of none.
	lastCheck     int64
	longestWindow time.Duration
}

// useOf returns false unless a record names a rule that only an application declares.
func useOf(r *overrides.Record, policies []*policy.Policy, programs []adminapi.Program) (use ruleUse, ok bool) {
	if r.Rule == "" || r.Rule == transport.Inline || r.Policy == overrides.DirectPolicy || hasScopeOf(policies, r) {
		return use, false
	}
	use.policy = cmp.Or(r.Policy, codekey.Policy)
	for _, p := range programs {
		if (r.Policy != "" && r.Policy != p.Policy) || !isSameRule(r.Rule, p.Rule) {
			continue
		}
		if p.LastUsed >= use.lastCheck {
			use.policy, use.lastCheck = p.Policy, p.LastUsed
		}
		for _, l := range p.ParseLimits() {
			use.longestWindow = max(use.longestWindow, l.Window.Longest())
		}
	}
	return use, use.policy == codekey.Policy || use.policy == overrides.DirectPolicy
}

func (u ruleUse) describe(rule string) string {
	if u.lastCheck == 0 {
		return fmt.Sprintf("no node remembers a check of the rule %s/%s", u.policy, rule)
	}
	return fmt.Sprintf("the rule %s/%s last had a check at about %s", u.policy, rule, time.UnixMilli(u.lastCheck).UTC().Format("2006-01-02 15:04 UTC"))
}

// isSameRule reports whether an override of one rule in code applies under another.
func isSameRule(rule, other string) bool {
	return rule == other || overrides.AmountPatternOf(rule).Matches(other)
}

// WithPrograms makes the Matcher find the overrides whose rule in code has fallen silent. It calls programs at most once.
func (m *Matcher) WithPrograms(programs func() []adminapi.Program, now time.Time) *Matcher {
	m.programs, m.now, m.uses = sync.OnceValue(programs), now, map[[2]string]*ruleUse{}
	return m
}

// whySilent says that the rule of an override has no checks any more, while rules that may have replaced it have. It
// returns "" for a rule that is only quiet. For example, shop:login had its last check at 12:00, and store:login its
// first at 11:58. From 12:15 on, the overrides of shop:login match nothing.
//
// Deploys add unrelated rules all the time. So a rule with another base name counts only if it began just when the
// other fell silent, and only after a whole window of silence.
func (m *Matcher) whySilent(r *overrides.Record) string {
	if m.programs == nil || r.Kind != overrides.Override || r.Rule == "" {
		return ""
	}
	use := m.cachedUse(r)
	if use == nil {
		return ""
	}
	since := use.lastCheck
	if since == 0 {
		since = r.Stamp
	}
	silence := m.now.Sub(time.UnixMilli(since))
	if silence < minSilence {
		return ""
	}
	mayReplace := func(p adminapi.Program) bool {
		beganThen := p.FirstUsed > r.Stamp && (use.lastCheck == 0 || p.FirstUsed < since+maxDeploy.Milliseconds())
		return (beganThen && silence >= use.longestWindow) || baseNameOf(p.Rule) == baseNameOf(r.Rule)
	}
	own := m.store.OfKey(r.Key)
	newer := firstDistinct(m.programs(), func(p adminapi.Program) string {
		isNew := p.Policy == use.policy && p.FirstUsed > since-maxDeploy.Milliseconds() && p.LastUsed > since+minSilence.Milliseconds()
		if !isNew || !mayReplace(p) || slices.ContainsFunc(own, func(other overrides.Record) bool { return isSameRule(other.Rule, p.Rule) }) {
			return ""
		}
		return p.Policy + "/" + p.Rule
	})
	if len(newer) == 0 {
		return ""
	}
	return use.describe(r.Rule) + ", and checks now come for " + strings.Join(newer, ", ")
}

// baseNameOf returns login for shop:login, and for "shop login/5/1/hour".
func baseNameOf(rule string) string {
	if route, ok := codekey.Route(rule); ok {
		rule = route
	}
	beforePath, _, _ := strings.Cut(rule, "/") // the colon in /items/:id ends no prefix
	return rule[strings.LastIndexAny(beforePath, ": ")+1:]
}

// cachedUse is useOf, or nil. Thousands of records name the same rule.
func (m *Matcher) cachedUse(r *overrides.Record) *ruleUse {
	name := [2]string{r.Policy, r.Rule}
	cached, isKnown := m.uses[name]
	if !isKnown {
		if use, ok := useOf(r, m.policies, m.programs()); ok {
			cached = &use
		}
		m.uses[name] = cached
	}
	return cached
}

// isSeenUnderRule reports whether the subject has had a check in the last minute under the rule of a request.
func (s *subject) isSeenUnderRule(o *request) bool {
	return slices.ContainsFunc(s.reached, func(e usage.Entry) bool {
		return (o.Policy == "" || o.Policy == e.Policy) && isSameRule(o.Rule, e.Rule.Rule)
	})
}

// lastCheckNote says when a record's rule in code was last used, and under which rules the subject is seen instead.
// It returns "" if the rule has had a check in the last minute.
func (st *State) lastCheckNote(r *overrides.Record, s *subject) string {
	use, ok := useOf(r, st.Policies, s.programs)
	if !ok || use.lastCheck == 0 || st.Now().Sub(time.UnixMilli(use.lastCheck)) < time.Minute {
		return ""
	}
	present := firstDistinct(s.reached, func(e usage.Entry) string {
		if e.Policy != use.policy {
			return ""
		}
		return e.Policy + "/" + e.Rule.Rule
	})
	if len(present) == 0 {
		return use.describe(r.Rule)
	}
	return use.describe(r.Rule) + ". In the last minute, this caller's checks came for " + strings.Join(present, ", ")
}
