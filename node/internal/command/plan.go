package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// This file turns a ChangeRequest into the records to store.

// splitRule accepts a rule as reports show it, such as code/login. The name of a rule may have slashes too.
func (st *State) splitRule(policyName, rule string, programs []adminapi.Program) (string, string) {
	if policyName == "" && rule == overrides.DirectPolicy {
		return overrides.DirectPolicy, ""
	}
	prefix, rest, _ := strings.Cut(rule, "/")
	if policyName == "" && prefix == overrides.DirectPolicy && isKeyPrefix(rest, programs) {
		return "", rest // a record with that policy is for all direct checks
	}
	if policyName == overrides.DirectPolicy && isKeyPrefix(rule, programs) {
		return "", rule
	}
	isWholeName := slices.ContainsFunc(programs, func(p adminapi.Program) bool { return p.Rule == rule }) ||
		hasScopeOf(st.Policies, &overrides.Record{Rule: rule})
	if policyName != "" || prefix == "" || rest == "" || isWholeName {
		return policyName, rule
	}
	isOfProgram := slices.ContainsFunc(programs, func(p adminapi.Program) bool { return p.Policy == prefix })
	if prefix == codekey.Policy || isOfProgram || hasScopeOf(st.Policies, &overrides.Record{Policy: prefix}) {
		if rest == "(none)" {
			rest = transport.Inline
		}
		return prefix, rest
	}
	return policyName, rule
}

// planSet returns the change that sets an override or a block, or why it is refused. unresolved is the
// error of resolve.
func (st *State) planSet(kind string, o *request, s *subject, unresolved error) (*change, error) {
	if o.DespiteBlocks && (kind != overrides.Override || !o.isForAllRules()) {
		return nil, errors.New("only an override for all rules can exempt a key from a block: omit --policy, --rule and --direct")
	}
	if o.OnTop && o.ForMS == 0 && o.Restores == nil {
		return nil, errors.New("a change on top of another must expire: add --for")
	}
	if o.Restores != nil && o.IfStamp == 0 {
		return nil, errors.New("restores needs if_stamp, the stamp of the change to undo")
	}
	// A stamp names a stored record, which the dashboard restores whatever the policies are now.
	if o.IfStamp == 0 {
		if err := cmp.Or(st.refuseUnknownRule(o, s), st.checkHasEffect(kind, o, s, unresolved)); err != nil {
			return nil, err
		}
	}
	o.Limits = withCalendarWindows(o.Limits)
	c := &change{request: o, subject: s, probes: st.probesOf(s, o), requested: st.identitiesToSet(kind, o, s)}
	if len(c.requested) == 0 {
		return nil, errors.New(s.noRule(o.Policy, o.Rule))
	}
	now := st.Now()
	for i := range c.requested {
		r := &c.requested[i]
		r.Limits, r.Reason, r.Author = o.Limits, o.Reason, o.Author
		if o.ForMS > 0 {
			r.Expires = now.UnixMilli() + o.ForMS
		}
	}
	if o.Restores != nil {
		c.setExtent(*o.Restores)
	} else if kind == overrides.Override {
		if err := st.chooseExtent(c); err != nil {
			return nil, err
		}
	}
	for i := range c.requested {
		r := &c.requested[i]
		pending, ended, err := st.toStore(c, r)
		if err := cmp.Or(r.Valid(), err, pending.Valid()); err != nil {
			return nil, err
		}
		pending.OfPolicy = dependsOnPolicies(r) && whyUnmatched(st.Policies, &pending) == ""
		r.OfPolicy = pending.OfPolicy
		c.pending, c.ended = append(c.pending, pending), append(c.ended, ended)
	}
	return c, c.checkChangesALimit()
}

// withCalendarWindows completes a limit such as 1000/month, whose window only a fixed_window has.
func withCalendarWindows(limits []string) []string {
	limits = slices.Clone(limits)
	for i, text := range limits {
		fixed := text + " " + bucket.FixedWindow.String()
		if _, err := bucket.Parse(text); err == nil {
			continue
		}
		if _, err := bucket.Parse(fixed); err == nil {
			limits[i] = fixed
		}
	}
	return limits
}

// identitiesToSet returns an empty record for each key of the readings that a request selects.
func (st *State) identitiesToSet(kind string, o *request, s *subject) (list []overrides.Record) {
	exact := overrides.Record{Kind: kind, Key: o.Key, Policy: o.Policy, Rule: o.Rule}
	if old := st.activeLike(&exact); o.IfStamp != 0 && old != nil {
		exact.Group = old.Group
		return []overrides.Record{exact}
	}
	add := func(r overrides.Record) {
		r.Rule = o.Rule
		if kind == overrides.Block && r.Policy == overrides.DirectPolicy {
			r.Policy = "" // it only selects the reading
		}
		if !hasIdentity(list, &r) {
			list = append(list, r)
		}
	}
	if kind == overrides.Override && o.Policy == "" && isKeyPrefix(o.Rule, s.programs) {
		r := st.directOverride(s)
		r.Policy = ""
		add(r)
	}
	isDirectOverride := kind == overrides.Override && o.allowsDirect(s)
	for _, reading := range s.readings {
		// The first record is the one that responses name.
		if isDirectOverride && (reading.place == inDirectChecks || (reading.place == anywhere && reading.isSeenDirectly())) {
			add(st.directOverride(s))
		}
		if !reading.isSelected(kind, o) || (reading.place == inCode && s.isForRuleOfPolicy(o)) {
			continue
		}
		for _, r := range reading.records(kind) {
			r.Key, r.Policy = st.keyToStore(s, r.Key), o.Policy
			add(r)
		}
	}
	if isDirectOverride {
		add(st.directOverride(s))
	}
	if kind == overrides.Block && s.Listed {
		direct, code := st.hashedKeysOf(s.text)
		add(overrides.Record{Kind: kind, Key: direct})
		if o.Policy != overrides.DirectPolicy {
			add(overrides.Record{Kind: kind, Key: code})
		}
	}
	return list
}

// hashedKeysOf returns the keys that block a secret in direct checks and in limits in code. A secret that a
// table lists has no such readings, so that an override that was meant for its customer is refused.
func (st *State) hashedKeysOf(secret string) (direct, code string) {
	if strings.HasPrefix(secret, "sha256:") {
		return secret, codekey.Prefix + secret
	}
	return st.Hash(secret), st.concealed(readingInCode(secret).Keys[0])
}

// isForRuleOfPolicy reports whether a request names a rule under which a policy can count the subject.
func (s *subject) isForRuleOfPolicy(o *request) bool {
	return o.Rule != "" && slices.ContainsFunc(s.Possible, func(l transport.Limit) bool { return o.matchesRule(l.Policy, l.Rule) })
}

// isSelected reports whether a request blocks a reading, or overrides its limits under rules.
func (s *subject) isSelected(kind string, o *request) bool {
	switch {
	case kind == overrides.Block:
		return o.Policy != overrides.DirectPolicy || s.place == anywhere || s.place == inDirectChecks
	case o.Policy == overrides.DirectPolicy || s.place == inDirectChecks:
		return false
	case s.place == inCode:
		return o.Policy == "" || o.Policy == codekey.Policy || strings.HasPrefix(s.text, codekey.Prefix)
	case s.place == inPolicy:
		counts := func(l transport.Limit) bool { return o.matchesRule(l.Policy, l.Rule) }
		return slices.ContainsFunc(s.Possible, counts)
	}
	return true
}

// planRemoval returns the change that removes an override or a block.
func (st *State) planRemoval(kind string, o *request, s *subject) (*change, error) {
	c := &change{request: o, subject: s}
	var others []overrides.Record
	for _, key := range st.storedKeys(o, s) {
		for _, r := range st.Store.OfKey(key) {
			if r.Kind != kind {
				continue
			}
			if !o.removes(&r, s) {
				others = append(others, r)
				continue
			}
			removal := overrides.Record{
				Kind: kind, Key: r.Key, Group: r.Group, Policy: r.Policy, Rule: r.Rule,
				Reason: o.Reason, Author: o.Author, Removed: true,
			}
			pending, layers := removal, r.Layers()
			ended := layers
			if i := max(o.layerWithLimits(&r), 0); o.OnTop && len(layers) > 1 {
				ended = []*overrides.Record{layers[i]}
				pending = stackedToStore(slices.Delete(layers, i, i+1))
			}
			c.requested, c.pending, c.ended = append(c.requested, removal), append(c.pending, pending), append(c.ended, ended)
		}
	}
	if len(c.pending) == 0 {
		return nil, st.nothingToRemove(kind, o, s, others)
	}
	c.probes = st.probesOf(s, o)
	return c, nil
}

// layerWithLimits returns the index of the layer of a record that has the limits of a removal, or -1.
func (o *request) layerWithLimits(r *overrides.Record) int {
	return slices.IndexFunc(r.Layers(), func(layer *overrides.Record) bool { return slices.Equal(layer.Limits, o.Limits) })
}

// removes reports whether a removal selects one of its subject's records.
func (o *request) removes(r *overrides.Record, s *subject) bool {
	switch {
	case o.OnTop && len(o.Limits) == 0 && r.Top().Expires == 0, o.OnTop && len(o.Limits) > 0 && o.layerWithLimits(r) < 0:
		return false
	case r.Policy == o.Policy && r.Rule == o.Rule:
		return true
	case o.IfStamp != 0: // it names one record
		return false
	case r.Policy == overrides.DirectPolicy: // what a request without a policy has set, one without a policy removes
		return o.allowsDirect(s)
	}
	return o.Policy == "" && r.Policy != "" && o.Rule == r.Policy+"/"+r.Rule // that policy may be gone
}

// storedKeys returns the keys under which a subject may have records. The policies may have changed since.
func (st *State) storedKeys(o *request, s *subject) (keys []string) {
	if o.IfStamp != 0 {
		return []string{o.Key}
	}
	all := slices.Concat(s.Keys, s.PlainKeys, []string{o.Key})
	if s.Listed {
		direct, code := st.hashedKeysOf(s.text)
		all = append(all, direct, code)
	}
	for _, n := range st.Callers(s.text) {
		if n.Secret || (s.place != anywhere && !slices.Contains(s.spared, n.Attribute)) {
			all = append(all, n.Keys...)
		}
	}
	for _, key := range all {
		for _, spelling := range []string{key, st.concealed(key), st.Hash(s.text)} {
			if !slices.Contains(keys, spelling) {
				keys = append(keys, spelling)
			}
		}
	}
	return keys
}

// nothingToRemove returns the error of a removal. others are the subject's records of that kind.
func (st *State) nothingToRemove(kind string, o *request, s *subject, others []overrides.Record) error {
	err := fmt.Errorf("there is no such %s", kind)
	if o.OnTop {
		err = fmt.Errorf("there is no such temporary %s", kind)
	}
	if kind == overrides.Override && len(others) > 0 {
		slices.Reverse(others) // those for one rule first
		rest := firstDistinct(others, func(r overrides.Record) string { return describeOverride(&r) })
		return fmt.Errorf("%w; the key has %s: specify the same policy and rule", err, strings.Join(rest, " and "))
	}
	for _, key := range s.Keys {
		if _, by := st.Store.Find(key); kind == overrides.Block && by != nil {
			return fmt.Errorf("%w; %s is blocked by %s", err, st.keyToStore(s, key), by.Key)
		}
	}
	if note := s.sparedNote(); note != "" {
		return fmt.Errorf("%w; %s", err, note)
	}
	return err
}
