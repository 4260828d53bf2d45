package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A change is what an operator has asked for, before it is stored.
type change struct {
	// request and subject are nil unless the change is about callers.
	request *request
	subject *subject
	probes  []probe
	// requested has the records as the operator means them. pending has what will be stored for each, which
	// differs if one lies on top of another. A reset has neither.
	requested, pending []overrides.Record
	// ended has for each the layers of the earlier record that it ends. It is empty if shadow mode changes.
	ended [][]*overrides.Record
	// usage is nil unless shadow mode changes. It has the rules and limits that checks have sent.
	usage *adminapi.Usage
	// reset is nil unless the change is a reset that has been carried out.
	reset *resetTally
}

func (c *change) isRemoval() bool { return len(c.requested) > 0 && c.requested[0].Removed }

func (c *change) sets(kind string) bool {
	return len(c.requested) > 0 && c.requested[0].Kind == kind && !c.isRemoval()
}

// covers reports whether the change selects the rule of a probe.
func (c *change) covers(p *probe) bool {
	if p.isDirect() {
		return c.request.allowsDirect(c.subject)
	}
	if p.check.Limits[0].Policy == codekey.Policy && c.sets(overrides.Override) && c.leavesOutCode() {
		return false
	}
	isSkipped := p.isNarrow && c.sets(overrides.Override) && c.requested[0].SkipsNarrowRules
	return !p.isDerived && !isSkipped && c.request.matchesLimit(&p.check.Limits[0])
}

// leavesOutCode reports whether a bare value is only for the policy's rule that the request names.
func (c *change) leavesOutCode() bool {
	return c.subject.hasReading(inCode) && c.subject.isForRuleOfPolicy(c.request)
}

// ownLimits returns the limits that the selected rules are known to have for the subject.
func (c *change) ownLimits() (own []transport.Limit) {
	for _, p := range c.probes {
		if p.isCertain && c.covers(&p) {
			own = append(own, p.check.Limits...)
		}
	}
	return own
}

// An outcome is what the enforcing code makes of a probe.
type outcome struct {
	probe
	before, after overrides.Ruling
}

// effectOf returns the effect of a change that is not stored yet.
func (st *State) effectOf(c *change) (e adminapi.Effect) {
	outcomes := st.outcomesOf(c)
	for _, o := range outcomes {
		l := &o.check.Limits[0]
		limits := adminapi.LimitChange{Policy: l.Policy, Rule: l.Rule, Before: describeRuling(&o.before), After: describeRuling(&o.after)}
		if o.isCertain && limits.Before != limits.After && !slices.Contains(e.Limits, limits) {
			e.Limits = append(e.Limits, limits)
		}
	}
	for i := range c.requested {
		st.addReplaced(c, i, &e)
	}
	if c.usage != nil {
		e.Add(st.shadowNotes(c, outcomes)...)
	}
	if c.subject == nil {
		return e
	}
	won := c.addWinners(outcomes, &e)
	if c.sets(overrides.Override) {
		e.Add(st.overrideNotes(c, won)...)
		e.Add(c.skippedRulesNote(outcomes))
	}
	e.Add(st.exceptionNotes(c)...)
	e.Add(c.subject.sparedNote())
	if c.isRemoval() {
		e.Add(st.leftoverNote(c))
	} else {
		e.Add(st.keyNotes(c)...)
	}
	if c.reset != nil {
		e.Add(st.resetNotes(c)...)
	}
	return e
}

func (st *State) outcomesOf(c *change) []outcome {
	checks := checksOf(c.probes)
	before, after := st.Store.Rulings(checks, nil), st.Store.Rulings(checks, c.pending)
	outcomes := make([]outcome, len(checks))
	for i := range outcomes {
		outcomes[i] = outcome{c.probes[i], before[i], after[i]}
	}
	return outcomes
}

func describeRuling(r *overrides.Ruling) string {
	if r.Block != nil {
		return transport.Blocked
	}
	var texts []string
	for i := range r.Limits {
		texts = append(texts, r.Limits[i].Text)
	}
	text := strings.Join(slices.Compact(texts), ", ")
	if r.InShadow {
		text += " (shadow mode)"
	}
	return text
}

// activeLike returns the active record that r would replace, or nil.
func (st *State) activeLike(r *overrides.Record) *overrides.Record {
	for _, active := range st.Store.OfKey(r.Key) {
		if r.Replaces(&active) {
			return &active
		}
	}
	return nil
}

// addReplaced says what becomes of the record in whose place a change is stored.
func (st *State) addReplaced(c *change, i int, e *adminapi.Effect) {
	requested, pending := &c.requested[i], &c.pending[i]
	old := st.activeLike(requested)
	if old == nil {
		return
	}
	e.Earlier = append(e.Earlier, *old)
	ended := []*overrides.Record{old}
	if c.ended != nil {
		ended = c.ended[i]
	}
	for _, r := range ended {
		e.Replaces = append(e.Replaces, *r)
		switch {
		case requested.Removed && len(ended) > 1:
			e.Add("this removes " + describeInFull(r))
		case requested.Removed:
		default:
			e.Add("this replaces " + describeInFull(r))
		}
	}
	if requested.Removed {
		return
	}
	layers := pending.Layers()
	for _, layer := range layers {
		isHidden := len(layer.LimitsUntouchedBy(requested)) < max(len(layer.Limits), 1)
		if layer.Outlasts(requested) && isHidden {
			e.Add("afterward, " + describeInFull(layer) + " applies again")
		}
	}
	for _, r := range ended {
		dropped := slices.DeleteFunc(r.LimitsUntouchedBy(requested), func(text string) bool {
			return slices.ContainsFunc(layers, func(layer *overrides.Record) bool { return slices.Contains(layer.Limits, text) })
		})
		if len(dropped) > 0 {
			e.Add("this drops " + strings.Join(dropped, ", ") + " of the key's earlier override. To have both, set them in one override")
		}
	}
}

// addWinners names the records that decide despite a change. It returns the outcomes that a new override decides.
func (c *change) addWinners(outcomes []outcome, e *adminapi.Effect) (won []outcome) {
	var notes []string
	wins := func(r *overrides.Record, note string) {
		if !hasIdentity(e.Wins, r) {
			e.Wins = append(e.Wins, *r)
			notes = append(notes, note)
		}
	}
	for _, o := range outcomes {
		if block := o.after.Block; block != nil && !c.sets(overrides.Block) && (c.covers(&o.probe) || o.isDerived) {
			wins(block, "still blocked by "+block.Key+c.exemptionAdvice(block, &o.probe))
		}
		if c.sets(overrides.Override) && o.before.Block != nil && o.after.Block == nil {
			notes = append(notes, "this exempts the key from the block of "+o.before.Block.Key)
		}
		switch r := o.after.Override; {
		case r == nil || o.isDerived:
		case c.isRemoval() && c.requested[0].Kind == overrides.Override:
			wins(r, "still active: "+describeOverride(r)+", set for "+r.Key)
		case !c.sets(overrides.Override) || !c.covers(&o.probe):
		case hasIdentity(c.pending, r), leavesAll(r.Top(), &c.requested[0]):
			won = append(won, o)
		case !o.isCertain || o.isChangedBy(&c.requested[0]):
			e.Overruled = true
			wins(r, fmt.Sprintf("another override wins: %s has %s. To remove it, run: %s", r.Key, describeOverride(r), removalCommand(r)))
		}
	}
	e.Add(firstNotes(notes)...)
	return won
}

// exemptionAdvice says how an override gets past a block, or returns "".
func (c *change) exemptionAdvice(block *overrides.Record, p *probe) string {
	if !c.sets(overrides.Override) || !block.Group || block.Key == c.requested[0].Key || c.request.DespiteBlocks || p.isDirect() {
		return ""
	}
	return ". To exempt the key from that block, set an override for all rules with --despite-blocks"
}

// leavesAll reports whether an override that wins over another still lets all of its limits apply.
func leavesAll(winner, other *overrides.Record) bool {
	return (winner.Amends || winner.Inherits) && len(other.LimitsUntouchedBy(winner)) == len(other.Limits)
}

func hasIdentity(list []overrides.Record, r *overrides.Record) bool {
	return slices.ContainsFunc(list, func(other overrides.Record) bool { return r.Replaces(&other) })
}

// exceptionNotes names the callers in a group for whom their own record decides despite a change.
func (st *State) exceptionNotes(c *change) []string {
	var notes []string
	for _, group := range c.requested {
		if !group.Group {
			continue
		}
		inner := change{pending: c.pending}
		for _, r := range st.Store.Within(group.Key) {
			p := standIn(r.Key, cmp.Or(group.Policy, r.Policy, "any"), cmp.Or(group.Rule, r.Rule))
			if group.Policy == overrides.DirectPolicy {
				p = standIn(r.Key, "", transport.Inline)
			} else if r.Policy == overrides.DirectPolicy {
				continue
			}
			inner.probes = append(inner.probes, p)
		}
		for _, o := range st.outcomesOf(&inner) {
			notes = append(notes, c.describeException(&o))
		}
	}
	return firstNotes(notes)
}

func (c *change) describeException(o *outcome) string {
	key, own := string(o.check.Key), o.after.Override
	switch {
	case c.sets(overrides.Block) && o.after.Block == nil:
		return key + " is not blocked, because an override exempts it"
	case !c.sets(overrides.Block) && o.after.Block != nil:
		return key + " stays blocked"
	case c.requested[0].Kind == overrides.Override && own != nil && !hasIdentity(c.pending, own):
		return own.Key + " keeps its override of " + describeOverride(own)
	}
	return ""
}
