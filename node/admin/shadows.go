package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file starts and stops shadow mode, and reports it.

// A ShadowRequest is the body of a request to /v1/shadows. An empty policy or rule means all.
type ShadowRequest struct {
	Policy string `json:"policy,omitempty" want:"a policy name, such as \"shop\""`
	Rule   string `json:"rule,omitempty" want:"a rule name, such as \"search\""`
	ForMS  int64  `json:"for_ms,omitempty" want:"a number of milliseconds, such as 3600000 for an hour"`
	Reason string `json:"reason,omitempty" want:"a string, such as \"load test\""`
	Author string `json:"author,omitempty" want:"a name, such as \"ann\""`
}

func readShadowRequest(r *http.Request) (o ShadowRequest, err error) {
	err = readJSON(r, &o)
	o.Author = cmp.Or(o.Author, access.Owner(r))
	return o, err
}

func (a *api) startShadow(r *http.Request) (any, error) {
	o, err := readShadowRequest(r)
	if err != nil {
		return nil, err
	}
	if o.ForMS < 1 || o.ForMS > MaxFor.Milliseconds() {
		return nil, fmt.Errorf("for_ms %d: must be between 1 and %d (ten years), because shadow mode always ends", o.ForMS, MaxFor.Milliseconds())
	}
	record := Record{Kind: overrides.Shadow, Key: overrides.ShadowKey, Policy: o.Policy, Rule: o.Rule, Expires: time.Now().UnixMilli() + o.ForMS}
	if err := a.checkShadowHasEffect(r.Context(), &record); err != nil {
		return nil, err
	}
	response, err := a.store([]Record{record}, o.Reason, o.Author)
	if err == nil {
		response.addNote(a.stillEnforcedNote(r.Context(), &record))
	}
	return response, err
}

// stillEnforcedNote says what a shadow mode that sounds complete leaves out, or returns "".
func (a *api) stillEnforcedNote(ctx context.Context, record *Record) string {
	isStarted := func(policy string) bool {
		return slices.ContainsFunc(a.shadows(), func(r Record) bool { return r.Policy == policy && r.Rule == "" })
	}
	ctx, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	u := a.Usage(ctx, []Record{{Key: overrides.ShadowKey}}) // only a report about a key has the sent limits
	isForAllRules := record.Policy == "" && record.Rule == ""
	hasRules := len(a.activePolicies()) > 0 || len(u.Programs) > 0
	switch {
	case record.Policy == DirectPolicy && hasRules && !isStarted(""):
		return "this leaves out the rules of policies and middleware: for those, start it without --direct"
	case isForAllRules && !isStarted(DirectPolicy) && (hasInlineKeys(&u) || len(u.SentLimits) > 0 || len(u.Missing) > 0):
		return directShadowAdvice
	}
	return ""
}

const directShadowAdvice = "direct checks, which carry their own limits, are still enforced. " +
	"For those, start it with --direct, which also stops the pacing of outbound calls"

// checkShadowHasEffect returns an error unless the record covers a limit that can deny.
func (a *api) checkShadowHasEffect(ctx context.Context, record *Record) error {
	if record.Policy == DirectPolicy {
		return nil // they can arrive at any time
	}
	limits := limitsOfRules(a.activePolicies())
	isAffected := func(l transport.Limit) bool { return !l.Shadow && record.Shadows(&l) }
	if slices.ContainsFunc(limits, isAffected) {
		return nil // without a query of other nodes, which may be slow during an incident
	}
	for _, p := range a.Usage(ctx, nil).Programs {
		limits = append(limits, p.limits()...)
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
	return fmt.Errorf("no rule%s enforces a limit; these rules do: %s", ofRule(record.Policy, record.Rule), strings.Join(enforced, ", "))
}

func limitsOfRules(policies []*policy.Policy) (limits []transport.Limit) {
	for _, p := range policies {
		for _, rule := range p.Rules() {
			limits = append(limits, rule.Limits...)
		}
	}
	return limits
}

// stopShadow ends the shadow mode that was started for a policy or a rule, or else all of it.
func (a *api) stopShadow(r *http.Request) (any, error) {
	o, err := readShadowRequest(r)
	if err != nil {
		return nil, err
	}
	var removals []Record
	for _, active := range a.shadows() {
		hasPolicy := o.Policy == "" || o.Policy == active.Policy
		if hasPolicy && (o.Rule == "" || o.Rule == active.Rule) {
			removals = append(removals, Record{Kind: active.Kind, Key: active.Key, Policy: active.Policy, Rule: active.Rule, Removed: true})
		}
	}
	if len(removals) == 0 && len(a.shadows()) == 0 {
		return nil, errors.New("no rule is in shadow mode")
	}
	if len(removals) == 0 {
		return nil, fmt.Errorf("shadow mode was not started for %s, but for %s", ShadowScope(o.Policy, o.Rule), a.shadowScopes())
	}
	response, err := a.store(removals, o.Reason, o.Author)
	if err == nil && len(a.shadows()) > 0 {
		response.addNote("still in shadow mode: " + a.shadowScopes())
	}
	return response, err
}

func (a *api) shadows() []Record { return shadowsOf(a.Store) }

func shadowsOf(store RecordStore) []Record {
	return slices.DeleteFunc(store.OfKey(overrides.ShadowKey), func(r Record) bool { return r.Kind != overrides.Shadow })
}

func (a *api) shadowScopes() string {
	return strings.Join(firstDistinct(a.shadows(), func(r Record) string { return ShadowScope(r.Policy, r.Rule) }), " and ")
}

// ShadowScope names the rules that a policy and a rule select. Either may be empty.
func ShadowScope(policy, rule string) string {
	switch {
	case policy == DirectPolicy:
		return "every direct check"
	case rule != "":
		return "rule" + ofRule(policy, rule)
	case policy != "":
		return "policy " + strconv.Quote(policy)
	}
	return "every policy"
}

// ShadowFaults returns a fault for each active shadow mode, so that nobody forgets it.
func ShadowFaults(store RecordStore, policies []*policy.Policy) (faults []Fault) {
	for _, r := range shadowsOf(store) {
		scope := ShadowScope(r.Policy, r.Rule)
		text := fmt.Sprintf("Shadow mode is on for %s until %s", scope, time.UnixMilli(r.Expires).UTC().Format("2006-01-02 15:04:05 UTC"))
		if who := strings.Trim(r.Author+": "+r.Reason, ": "); who != "" {
			text += " (" + strings.Join(strings.Fields(who), " ") + ")"
		}
		hasRule := slices.ContainsFunc(limitsOfRules(policies), func(l transport.Limit) bool { return r.Shadows(&l) })
		if hasRule || len(policies) == 0 || r.Policy == DirectPolicy {
			text += ". Its limits deny nothing. To enforce them now, run stint shadow stop."
		} else {
			text += ". It matches no rule of this node's policies, so it switches off none of their limits. " +
				"If a name has changed, start it again with the new one. To end it, run stint shadow stop."
		}
		faults = append(faults, Fault{Cause: "shadow", Kind: scope, Now: true, Count: 1, Text: text})
	}
	return faults
}

// shadowNote says that an override cannot deny yet, or returns "".
func (a *api) shadowNote(r *Record, s *subject) string {
	for _, shadow := range a.shadows() {
		isInShadow := func(rule overriddenRule) bool { return rule.isAffected && shadow.Shadows(&rule.limits[0]) }
		if !r.IsUnlimited() && slices.ContainsFunc(s.overriddenRules(r), isInShadow) {
			return "it denies nothing while " + ShadowScope(shadow.Policy, shadow.Rule) + " is in shadow mode"
		}
	}
	return ""
}

// markShadows marks the limits of an explanation that are in shadow mode, and adds the records that say so.
// sent are the limits that checks have carried.
func (a *api) markShadows(e *Explanation, sent []transport.Limit) {
	if slices.ContainsFunc(e.Operators, func(r Record) bool { return r.Kind == overrides.Block }) {
		return // the block decides
	}
	for _, shadow := range a.shadows() {
		applies := false
		for i := range e.Limits {
			l := &e.Limits[i]
			limit := transport.Limit{Policy: l.Policy, Rule: l.Rule, Text: l.Limit}
			isSame := func(s transport.Limit) bool { return s.Policy == l.Policy && s.Rule == l.Rule && s.Text == l.Limit }
			if l.Rule == transport.Inline || slices.ContainsFunc(sent, isSame) {
				limit.Policy, limit.Rule = "", transport.Inline // a descriptor's own limit follows direct checks
			}
			if shadow.Shadows(&limit) {
				l.Shadow, applies = true, true
			}
		}
		if applies {
			e.Operators = append(e.Operators, shadow)
		}
	}
}
