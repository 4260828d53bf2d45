package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// This file finds the overrides and blocks that a change of the policies has left without a match.

// dependsOnPolicies is false for the records that apply whatever the policies are.
func dependsOnPolicies(r *overrides.Record) bool {
	_, isAddress := caller.Address([]byte(r.Key))
	return r.Policy != overrides.DirectPolicy && (r.Kind != overrides.Block || !isAddress)
}

// hasScopeOf reports whether a policy has a rule that a record selects.
func hasScopeOf(policies []*policy.Policy, r *overrides.Record) bool {
	scope := request{Policy: r.Policy, Rule: r.Rule}
	return slices.ContainsFunc(policies, func(p *policy.Policy) bool {
		return slices.ContainsFunc(p.Rules(), func(rule *policy.Rule) bool { return scope.matchesRule(p.Name, rule.Name) })
	})
}

// whyUnmatched returns why a record can apply to no request under some policies, or "". The text has
// no caller's value, because health needs no token.
func whyUnmatched(policies []*policy.Policy, r *overrides.Record) string {
	if r.Kind != overrides.Block && !hasScopeOf(policies, r) {
		return "the policies have no rule" + adminapi.OfRule(r.Policy, r.Rule)
	}
	if r.Kind == overrides.Shadow {
		return ""
	}
	scope := request{Policy: r.Policy, Rule: r.Rule}
	names := cmp.Or(strings.ReplaceAll(r.Names(), ",", "+"), "this key")
	why := names + " is in no policy, or its values are written differently now"
	isCounted := false
	var counting []transport.Limit // of the rules that count by the key
	for _, p := range policies {
		isKnown, rules := inspect.Use(p, r.Key)
		if isKnown && r.Kind == overrides.Block {
			return ""
		}
		if isKnown {
			why = "no rule" + adminapi.OfRule(r.Policy, r.Rule) + " counts by " + names
		}
		for _, rule := range rules {
			if scope.matchesRule(p.Name, rule) {
				counting = append(counting, p.RuleNamed(rule).AllLimits()...)
				isCounted = true
			}
		}
	}
	if !isCounted {
		return why
	}
	for _, layer := range slices.Backward(r.Layers()) {
		exists := func(window bucket.Window) bool {
			return slices.ContainsFunc(counting, func(l transport.Limit) bool { return l.Window == window && !layer.Skips(&l, policies) })
		}
		if window := layer.MissingWindow(exists); window != 0 {
			return "no rule that it is for has a limit with the window " + window.String()
		}
		limits, _ := layer.ParseLimits() // a higher layer may replace one of them
		for _, l := range limits {
			counting = append(counting, transport.Limit{Limit: l})
		}
	}
	return ""
}

// formOf returns what whyUnmatched depends on. Thousands of records have the same form.
func formOf(r *overrides.Record) string {
	isHashed, isLower := strings.Contains(r.Key, "sha256:"), r.Key == strings.ToLower(r.Key)
	form := fmt.Sprintf("%s %q %q %q %t %t %t %t", r.Kind, r.Names(), r.Policy, r.Rule, r.Group, isHashed, isLower, r.Key == "everyone")
	if !slices.ContainsFunc(r.Layers(), func(layer *overrides.Record) bool { return layer.Inherits }) {
		return form // as pushes of earlier releases have stored it
	}
	for _, layer := range r.Layers() {
		form += fmt.Sprint(" ", layer.Extent)
		limits, _ := layer.ParseLimits()
		for _, l := range limits {
			form += " " + l.Window.String()
		}
	}
	return form
}

// A Matcher compares many records with one set of policies.
type Matcher struct {
	policies []*policy.Policy
	reasons  map[string]string // by form
	// leftByPushes is Unmatched of the last step.
	leftByPushes []string
	store        Reader

	// The remaining fields are zero unless WithPrograms has set them.
	programs func() []adminapi.Program
	now      time.Time
	uses     map[[2]string]*ruleUse // by policy and rule
}

// NewMatcher returns a Matcher for the records of a store.
func NewMatcher(store Reader, policies []*policy.Policy) *Matcher {
	return &Matcher{store: store, policies: policies, reasons: map[string]string{}, leftByPushes: store.Pushes().Last().Unmatched}
}

func (m *Matcher) why(r *overrides.Record) string {
	if !dependsOnPolicies(r) {
		return ""
	}
	form := formOf(r)
	why, isKnown := m.reasons[form]
	if !isKnown {
		why = whyUnmatched(m.policies, r)
		m.reasons[form] = why
	}
	return why
}

// Listed returns a copy of a record. That says why it matches nothing, if the nodes can tell.
func (m *Matcher) Listed(r *overrides.Record) overrides.Record {
	listed := *r
	if r.OfPolicy || (len(m.leftByPushes) > 0 && slices.Contains(m.leftByPushes, formOf(r))) {
		listed.Unmatched = m.why(r)
	} else {
		listed.Unmatched = m.whySilent(r)
	}
	return listed
}

// scanPage is how many records are in memory at a time during a scan.
const scanPage = 250

// eachRecord calls f with a copy of each active record, and returns their number.
func eachRecord(store Reader, f func(*overrides.Record)) int {
	for after := ""; ; {
		page, _ := store.Page(after, scanPage) // the cursor is the store's own
		for i := range page.Records {
			f(&page.Records[i])
		}
		if page.Next == "" {
			return page.Total
		}
		after = page.Next
	}
}

// scanLifetime is how long the result for a long list of records stays valid under the same policies.
const scanLifetime = 30 * time.Second

// An UnmatchedWatch reports the overrides and blocks that match nothing. The zero value is ready for use.
type UnmatchedWatch struct {
	mu         sync.Mutex
	first      weak.Pointer[policy.Policy] // a reload or a push replaces all policies
	validUntil time.Time
	findings   []health.Finding
}

// Faults returns at most one fault.
func (w *UnmatchedWatch) Faults(store Reader, policies []*policy.Policy, programs func() []adminapi.Program, now time.Time) []health.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	var first weak.Pointer[policy.Policy]
	if len(policies) > 0 {
		first = weak.Make(policies[0])
	}
	if first == w.first && now.Before(w.validUntil) {
		return w.findings
	}
	m := NewMatcher(store, policies).WithPrograms(programs, now)
	var reasons []string
	total := eachRecord(store, func(r *overrides.Record) {
		if why := m.Listed(r).Unmatched; why != "" && r.Kind != overrides.Shadow { // that has its own fault
			reasons = append(reasons, why)
		}
	})
	w.first, w.validUntil, w.findings = first, time.Time{}, nil
	if total > scanPage {
		w.validUntil = now.Add(scanLifetime)
	}
	if len(reasons) > 0 {
		text := fmt.Sprintf("Since the rules changed, nothing matches %d of the overrides and blocks: %s. "+
			"stint override list marks them. Set them again for the new rules, and remove the old ones.",
			len(reasons), strings.Join(firstDistinct(reasons, strings.TrimSpace), "; "))
		w.findings = []health.Finding{health.Unmatched.Holds(text).Times(uint64(len(reasons)))}
	}
	return w.findings
}
