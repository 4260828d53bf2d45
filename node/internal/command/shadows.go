package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file starts and stops shadow mode, and reports it.

// StartShadow starts shadow mode for a policy or a rule, or else for all.
func (x *Executor) StartShadow(o adminapi.ShadowRequest) (*adminapi.ChangeResult, error) {
	if o.ForMS < 1 || o.ForMS > adminapi.MaxFor.Milliseconds() {
		return nil, fmt.Errorf("for_ms %d: must be between 1 and %d (ten years), because shadow mode always ends", o.ForMS, adminapi.MaxFor.Milliseconds())
	}
	u := x.usageOfRules()
	o.Policy, o.Rule = x.splitRule(o.Policy, o.Rule, u.Programs)
	record := overrides.Record{
		Kind: overrides.Shadow, Key: overrides.ShadowKey, Policy: o.Policy, Rule: o.Rule,
		Reason: o.Reason, Author: o.Author, Expires: x.Now().UnixMilli() + o.ForMS,
	}
	if err := x.checkShadowHasEffect(&record); err != nil {
		return nil, err
	}
	return x.put(x.planShadows([]overrides.Record{record}, &u))
}

// usageOfRules returns the rules and limits that checks have sent. It does not wait for a slow member.
func (st *State) usageOfRules() adminapi.Usage {
	return st.QuickUsage([]overrides.Record{{Key: overrides.ShadowKey}}) // only a report about a key has the sent limits
}

func (st *State) planShadows(records []overrides.Record, u *adminapi.Usage) *change {
	return &change{requested: records, pending: records, probes: st.probesOfRules(u.Programs), usage: u}
}

// shadowNotes is the part of an Effect that says what a change of shadow mode leaves as it is.
func (st *State) shadowNotes(c *change, outcomes []outcome) (notes []string) {
	r, u := &c.requested[0], c.usage
	if r.Removed {
		rest := slices.DeleteFunc(st.shadows(), func(active overrides.Record) bool { return hasIdentity(c.pending, &active) })
		if len(rest) > 0 {
			notes = append(notes, "still in shadow mode: "+shadowScopes(rest))
		}
		return notes
	}
	scope := request{Policy: r.Policy, Rule: r.Rule}
	mayHaveDirect := hasInlineKeys(u) || len(u.SentLimits) > 0 || len(u.Missing) > 0
	for _, o := range outcomes {
		switch l := &o.check.Limits[0]; {
		case o.after.InShadow:
		case o.isDirect() && scope.isForAllRules() && mayHaveDirect:
			notes = append(notes, directShadowAdvice)
		case l.IsBlock() && scope.matchesRule(l.Policy, l.Rule):
			notes = append(notes, fmt.Sprintf("rule %q still denies, because it has limits: blocked. To lift that, specify the rule", l.Rule))
		case !l.IsBlock() && r.Policy == overrides.DirectPolicy:
			notes = append(notes, "this leaves out the rules of policies and middleware: for those, start it without --direct")
		}
	}
	return append(notes, st.awaitedRuleNote(r, u.Programs))
}

const directShadowAdvice = "direct checks, which carry their own limits, are still enforced. " +
	"For those, start it with --direct, which also stops the pacing of outbound calls"

// checkShadowHasEffect returns an error unless the record covers a limit that can deny.
func (st *State) checkShadowHasEffect(record *overrides.Record) error {
	isInCode := record.Policy == codekey.Policy || (record.Policy == "" && record.Rule != "" && len(st.Policies) == 0)
	if record.Policy == overrides.DirectPolicy || isInCode {
		return nil // they can arrive at any time
	}
	limits := limitsOfRules(st.Policies)
	isAffected := func(l transport.Limit) bool { return !l.Shadow && record.Shadows(&l) }
	if slices.ContainsFunc(limits, isAffected) {
		return nil // without a query of other nodes, which may be slow during an incident
	}
	for _, p := range st.Usage(nil).Programs {
		limits = append(limits, limitsOfProgram(p)...)
	}
	if slices.ContainsFunc(limits, isAffected) {
		return nil
	}
	enforced := firstDistinct(limits, func(l transport.Limit) string {
		if l.Shadow {
			return ""
		}
		return fmt.Sprintf("%q of policy %q", l.Rule, l.Policy)
	})
	if len(enforced) == 0 {
		return errors.New("no policy has an enforced rule, and " + directShadowAdvice)
	}
	return fmt.Errorf("no rule%s enforces a limit; these rules do: %s", adminapi.OfRule(record.Policy, record.Rule), strings.Join(enforced, ", "))
}

func limitsOfRules(policies []*policy.Policy) (limits []transport.Limit) {
	for _, p := range policies {
		for _, rule := range p.Rules() {
			limits = append(limits, rule.Limits...)
		}
	}
	return limits
}

// StopShadow ends the shadow mode that was started for a policy or a rule, or else all of it.
func (x *Executor) StopShadow(o adminapi.ShadowRequest) (*adminapi.ChangeResult, error) {
	u := x.usageOfRules()
	o.Policy, o.Rule = x.splitRule(o.Policy, o.Rule, u.Programs)
	var removals []overrides.Record
	for _, active := range x.shadows() {
		hasPolicy := o.Policy == "" || o.Policy == active.Policy
		if hasPolicy && (o.Rule == "" || o.Rule == active.Rule) {
			removals = append(removals, overrides.Record{
				Kind: active.Kind, Key: active.Key, Policy: active.Policy, Rule: active.Rule,
				Reason: o.Reason, Author: o.Author, Removed: true,
			})
		}
	}
	if len(removals) == 0 && len(x.shadows()) == 0 {
		return nil, errors.New("no rule is in shadow mode")
	}
	if len(removals) == 0 {
		return nil, fmt.Errorf("shadow mode was not started for %s, but for %s", adminapi.ShadowScope(o.Policy, o.Rule), shadowScopes(x.shadows()))
	}
	return x.put(x.planShadows(removals, &u))
}

func (st *State) shadows() []overrides.Record { return shadowsOf(st.Store) }

func shadowsOf(store Reader) []overrides.Record {
	return slices.DeleteFunc(store.OfKey(overrides.ShadowKey), func(r overrides.Record) bool { return r.Kind != overrides.Shadow })
}

func shadowScopes(shadows []overrides.Record) string {
	return strings.Join(firstDistinct(shadows, func(r overrides.Record) string { return adminapi.ShadowScope(r.Policy, r.Rule) }), " and ")
}

// ShadowFaults returns a fault for each active shadow mode, so that nobody forgets it.
func ShadowFaults(store Reader, policies []*policy.Policy) (findings []health.Finding) {
	for _, r := range shadowsOf(store) {
		scope := adminapi.ShadowScope(r.Policy, r.Rule)
		text := fmt.Sprintf("Shadow mode is on for %s until %s", scope, time.UnixMilli(r.Expires).UTC().Format("2006-01-02 15:04:05 UTC"))
		if who := strings.Trim(r.Author+": "+r.Reason, ": "); who != "" {
			text += " (" + strings.Join(strings.Fields(who), " ") + ")"
		}
		hasRule := slices.ContainsFunc(limitsOfRules(policies), func(l transport.Limit) bool { return r.Shadows(&l) })
		if hasRule || len(policies) == 0 || r.Policy == overrides.DirectPolicy || r.Policy == codekey.Policy {
			text += ". Its limits deny nothing. To enforce them now, run stint shadow stop."
		} else {
			text += ". It matches no rule of this node's policies, so it switches off none of their limits. " +
				"If a name has changed, start it again with the new one. To end it, run stint shadow stop."
		}
		findings = append(findings, health.Shadow.Holds(text).Of(scope))
	}
	return findings
}

// markShadows marks the limits of an explanation that are in shadow mode, and adds the records that say so.
// sent are the limits that checks have carried. isBlocked says under which limits a block decides.
func (st *State) markShadows(e *adminapi.Explanation, sent []transport.Limit, isBlocked []bool) {
	for _, shadow := range st.shadows() {
		applies := false
		for i := range e.Limits {
			l := &e.Limits[i]
			limit := transport.Limit{Policy: l.Policy, Rule: l.Rule}
			limit.Role = l.Role
			isSame := func(s transport.Limit) bool { return s.Policy == l.Policy && s.Rule == l.Rule && s.Text == l.Limit }
			if l.Rule == transport.Inline || slices.ContainsFunc(sent, isSame) {
				limit.Policy, limit.Rule = "", transport.Inline // a descriptor's own limit follows direct checks
			}
			if shadow.Shadows(&limit) && !isBlocked[i] {
				l.Shadow, applies = true, true
			}
		}
		if applies {
			e.Operators = append(e.Operators, shadow)
		}
	}
}
