package command

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file finds what direct checks have spent, and decides whether a change is meant for them.

// isSeenDirectly reports whether the subject's usage has direct checks.
func (s *subject) isSeenDirectly() bool {
	return slices.ContainsFunc(s.reached, func(e usage.Entry) bool { return e.Policy == "" })
}

// keepDirectReading narrows a bare value to the key of direct checks.
func (s *subject) keepDirectReading() {
	i := slices.IndexFunc(s.readings, func(r subject) bool { return r.place == inDirectChecks })
	if i < 0 {
		return
	}
	direct := s.readings[i]
	direct.reached = slices.DeleteFunc(slices.Clone(s.reached), func(e usage.Entry) bool { return e.Policy != "" })
	*s = mergeSubjects([]subject{direct})
}

// isKeyOfRule reports whether a policy's rule counts by what the operator has written. That a bare value
// could be an attribute's is not enough.
func (s *subject) isKeyOfRule() bool { return s.place == anywhere && len(s.Own) > 0 }

// allowsDirect reports whether a request may change a subject's direct checks. A request about a
// rule's key must select them, because they may protect something else, such as logins.
func (o *request) allowsDirect(s *subject) bool {
	return o.Policy == overrides.DirectPolicy || (o.isForAllRules() && !s.isKeyOfRule())
}

// directOverride returns the record that overrides a subject's direct checks. Their key is the
// operator's text, unless that is an address or may be a secret.
func (st *State) directOverride(s *subject) overrides.Record {
	r := overrides.Record{Kind: overrides.Override, Key: s.text, Group: s.Group || hasWildcard(s.text)}
	_, isAddress := caller.Address([]byte(s.Keys[0]))
	switch {
	case isAddress, !hasWildcard(s.text) && s.ofPolicy && policy.HasAttribute(s.text) && strings.Contains(s.Keys[0], "=sha256:"):
		r = s.records(overrides.Override)[0]
	case r.Group, strings.HasPrefix(s.text, "sha256:"):
	case slices.ContainsFunc(st.Callers(s.text), func(n policy.Named) bool { return n.Secret }):
		r.Key = st.Hash(s.text)
	}
	r.Policy = overrides.DirectPolicy
	return r
}

// sentKeys returns the keys under which checks with their own limits may count the subject.
func (s *subject) sentKeys() []string {
	keys := map[string]bool{s.text: true}
	if s.Attribute == "" && s.place == anywhere {
		keys[s.Keys[0]] = true
	}
	for i := range s.reached {
		keys[s.reached[i].Key] = true // as the checks write it
	}
	return slices.Sorted(maps.Keys(keys))
}

func parseDirectLimits(texts []string) (limits []transport.Limit, err error) {
	for _, text := range texts {
		l, err := bucket.Parse(text)
		if err != nil {
			return nil, err
		}
		limits = append(limits, transport.NewLimit("", transport.Inline, l))
	}
	return limits, nil
}

// underOverride returns the limits that apply to a check with a key and one limit.
func (st *State) underOverride(key []byte, l transport.Limit) []transport.Limit {
	c := transport.Check{Key: key, Limits: []transport.Limit{l}}
	st.Override(&c)
	return c.Limits
}

// peeksUnder returns a peek at each counter that the subject's checks use if they send these limits,
// with or without an override. Of limits that share a counter, it has the first.
func (st *State) peeksUnder(s *subject, limits []transport.Limit) (peeks []transport.Check) {
	for _, text := range s.sentKeys() {
		key := []byte(text)
		all := slices.Clone(limits)
		for _, l := range limits {
			all = append(all, st.underOverride(key, l)...)
		}
		seen := map[uint64]bool{}
		for i, l := range all {
			if !seen[l.Scope] && !l.IsUnlimited() {
				seen[l.Scope] = true
				peeks = append(peeks, transport.Check{Key: key, Limits: all[i : i+1]})
			}
		}
	}
	return peeks
}

// sentCounters returns peeks at the subject's counters under limits that checks have sent. It omits
// those that certainly have no hits and no lockout, and those that a rule shares.
func (st *State) sentCounters(s *subject) []transport.Check {
	// A lockout is not visible under a higher limit than the one that was exceeded.
	lowestFirst := slices.SortedFunc(slices.Values(s.sent), func(a, b transport.Limit) int { return cmp.Compare(a.Count, b.Count) })
	peeks := s.appendReplacements(st.peeksUnder(s, lowestFirst))
	peeks = slices.DeleteFunc(peeks, func(c transport.Check) bool {
		return slices.ContainsFunc(s.Own, func(own transport.Check) bool { return isSameCounter(&own, &c) })
	})
	return st.withHits(peeks)
}

// withHits omits the peeks whose counters certainly have no hits and no lockout.
func (st *State) withHits(peeks []transport.Check) (found []transport.Check) {
	probes := withAnyLockouts(peeks)
	for i := range probes {
		probes[i].OnSplit = transport.SplitFull
	}
	for i, d := range st.Peek(probes) {
		if d.Current > 0 || d.LockedOut || d.Via == transport.ViaUnavailable {
			found = append(found, peeks[i])
		}
	}
	return found
}

// appendReplacements appends peeks at the limits that descriptors send in place of those of the subject's
// rules. They use the rule's key, which may not be what the operator has written.
func (s *subject) appendReplacements(peeks []transport.Check) []transport.Check {
	if s.Group { // the keys of its callers are known from their usage
		return peeks
	}
	for _, own := range s.Own {
		for i, l := range s.sent {
			peek := transport.Check{Key: own.Key, Limits: s.sent[i : i+1]}
			replaces := l.Policy == own.Limits[0].Policy && l.Rule == own.Limits[0].Rule
			if replaces && !slices.ContainsFunc(peeks, func(c transport.Check) bool { return isSameCounter(&c, &peek) }) {
				peeks = append(peeks, peek)
			}
		}
	}
	return peeks
}

func isSameCounter(a, b *transport.Check) bool {
	return a.Limits[0].Scope == b.Limits[0].Scope && string(a.Key) == string(b.Key)
}

func withAnyLockouts(peeks []transport.Check) []transport.Check {
	peeks = slices.Clone(peeks)
	for i := range peeks {
		peeks[i].Limits = []transport.Limit{peeks[i].Limits[0].WithAnyLockout()}
	}
	return peeks
}

// variantsOf returns the limits that checks may send for a counter, which does not store its COUNT.
// There are several if other keys have another COUNT, and this key has had no recent decision.
func (s *subject) variantsOf(counter *transport.Check) []transport.Limit {
	variants := slices.DeleteFunc(slices.Clone(s.sent), func(l transport.Limit) bool { return l.Scope != counter.Limits[0].Scope })
	if len(variants) == 0 {
		return counter.Limits // of an override
	}
	for _, e := range s.reached {
		if e.Key != string(counter.Key) || e.Rule.Rule != counter.Limits[0].Rule {
			continue
		}
		if i := slices.IndexFunc(variants, func(l transport.Limit) bool { return l.Max() == e.Limit }); i >= 0 {
			return variants[i : i+1]
		}
	}
	return variants
}

// sentPeeks returns peeks at the limits that decide the subject's next checks with their own limits.
func (st *State) sentPeeks(s *subject) (peeks []transport.Check) {
	for _, counter := range st.sentCounters(s) {
		peeks = st.appendApplied(peeks, counter.Key, s.variantsOf(&counter))
	}
	return peeks
}

// appendApplied appends a peek at each limit that applies if a key's checks send these, without duplicates.
func (st *State) appendApplied(peeks []transport.Check, key []byte, sent []transport.Limit) []transport.Check {
	for _, own := range sent {
		for _, l := range st.underOverride(key, own) {
			peek := transport.Check{Key: key, Limits: []transport.Limit{l}}
			isSame := func(c transport.Check) bool { return isSameCounter(&c, &peek) && c.Limits[0].Text == l.Text }
			if !slices.ContainsFunc(peeks, isSame) {
				peeks = append(peeks, peek)
			}
		}
	}
	return peeks
}

// directLimitsOf returns the limits that a single caller's direct checks are known to send.
func (st *State) directLimitsOf(s *subject) (limits []transport.Limit) {
	if s.Group {
		return nil
	}
	for _, counter := range st.sentCounters(s) {
		if l := s.variantsOf(&counter)[0]; overrides.IsDirect(&l) && !l.IsOverride {
			limits = append(limits, l)
		}
	}
	return limits
}
