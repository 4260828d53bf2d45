package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"weak"

	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/private/caller"
	"github.com/stint-limiter/stint/transport/private/policy/inspect"
)

// This file finds the overrides and blocks that a change of the policies has left without a match.

// dependsOnPolicies is false for the records that apply whatever the policies are.
func dependsOnPolicies(r *Record) bool {
	_, isAddress := caller.Address([]byte(r.Key))
	return r.Policy != DirectPolicy && (r.Kind != overrides.Block || !isAddress)
}

// hasScopeOf reports whether a policy has a rule that a record selects.
func hasScopeOf(policies []*policy.Policy, r *Record) bool {
	scope := ChangeRequest{Policy: r.Policy, Rule: r.Rule}
	return slices.ContainsFunc(policies, func(p *policy.Policy) bool {
		return slices.ContainsFunc(p.Rules(), func(rule policy.Rule) bool { return scope.matchesRule(p.Name, rule.Name) })
	})
}

// whyUnmatched returns why a record can apply to no request under some policies, or "". The text has
// no caller's value, because health needs no token.
func whyUnmatched(policies []*policy.Policy, r *Record) string {
	if r.Kind != overrides.Block && !hasScopeOf(policies, r) {
		return "the policies have no rule" + ofRule(r.Policy, r.Rule)
	}
	if r.Kind == overrides.Shadow {
		return ""
	}
	scope := ChangeRequest{Policy: r.Policy, Rule: r.Rule}
	names := cmp.Or(strings.ReplaceAll(r.Names(), ",", "+"), "this key")
	why := names + " is in no policy, or its values are written differently now"
	for _, p := range policies {
		isKnown, rules := inspect.Use(p, r.Key)
		isCounted := slices.ContainsFunc(rules, func(rule string) bool { return scope.matchesRule(p.Name, rule) })
		if isCounted || (isKnown && r.Kind == overrides.Block) {
			return ""
		}
		if isKnown {
			why = "no rule" + ofRule(r.Policy, r.Rule) + " counts by " + names
		}
	}
	return why
}

// formOf returns what whyUnmatched depends on. Thousands of records have the same form.
func formOf(r *Record) string {
	isHashed, isLower := strings.Contains(r.Key, "sha256:"), r.Key == strings.ToLower(r.Key)
	return fmt.Sprintf("%s %q %q %q %t %t %t %t", r.Kind, r.Names(), r.Policy, r.Rule, r.Group, isHashed, isLower, r.Key == "everyone")
}

// A matcher compares many records with one set of policies.
type matcher struct {
	policies []*policy.Policy
	reasons  map[string]string // by form
	// leftByPushes is Lineage.Unmatched of the active push.
	leftByPushes []string
}

func newMatcher(store RecordStore, policies []*policy.Policy) *matcher {
	m := &matcher{policies: policies, reasons: map[string]string{}}
	if push := store.Policies(); push != nil && push.Lineage != nil {
		m.leftByPushes = push.Lineage.Unmatched
	}
	return m
}

func (m *matcher) why(r *Record) string {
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

// listed returns a copy of a record. That says why it matches nothing, if it was meant for a policy.
func (m *matcher) listed(r *Record) Record {
	listed := *r
	if r.OfPolicy || (len(m.leftByPushes) > 0 && slices.Contains(m.leftByPushes, formOf(r))) {
		listed.Unmatched = m.why(r)
	}
	return listed
}

// eachRecord calls f with a copy of each active record, and returns their number.
func eachRecord(store RecordStore, f func(*Record)) int {
	for after := ""; ; {
		page, _ := store.Page(after, streamedPage) // the cursor is the store's own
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
	faults     []Fault
}

// Faults returns at most one fault.
func (w *UnmatchedWatch) Faults(store RecordStore, policies []*policy.Policy) []Fault {
	w.mu.Lock()
	defer w.mu.Unlock()
	var first weak.Pointer[policy.Policy]
	if len(policies) > 0 {
		first = weak.Make(policies[0])
	}
	if first == w.first && time.Now().Before(w.validUntil) {
		return w.faults
	}
	m := newMatcher(store, policies)
	var reasons []string
	total := eachRecord(store, func(r *Record) {
		if why := m.listed(r).Unmatched; why != "" && r.Kind != overrides.Shadow { // that has its own fault
			reasons = append(reasons, why)
		}
	})
	w.first, w.validUntil, w.faults = first, time.Time{}, nil
	if total > streamedPage {
		w.validUntil = time.Now().Add(scanLifetime)
	}
	if len(reasons) > 0 {
		text := fmt.Sprintf("Since the policies changed, nothing matches %d of the overrides and blocks: %s. "+
			"stint override list marks them. Set them again under the new names, and remove the old ones.",
			len(reasons), strings.Join(firstDistinct(reasons, strings.TrimSpace), "; "))
		w.faults = []Fault{{Cause: "unmatched", Now: true, Count: uint64(len(reasons)), Text: text}}
	}
	return w.faults
}
