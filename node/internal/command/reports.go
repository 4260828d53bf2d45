package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/billing"
)

// This file finds the callers that a report is about.

// Spellings returns records that match the keys of the callers that a text names.
func (st *State) Spellings(text string) []overrides.Record {
	s, _ := st.resolveSubject(text) // a key by which no rule counts can still have senders
	return s.spellings()
}

// KeyInHistory returns the key under which the usage history has the one caller that the Key of a query names.
func (st *State) KeyInHistory(q usagehistory.Query) (string, error) {
	_, s, unresolved := st.resolve(adminapi.ChangeRequest{Key: q.Key, Policy: q.Policy, Rule: q.Rule})
	if s.Group {
		return "", fmt.Errorf("%s matches several callers, but usage is recorded per caller: specify a single caller", s.Keys[0])
	}
	key, err := st.soleKey(s, cmp.Or(unresolved, st.checkNamedIsListed(s)), q)
	if err != nil {
		return "", err
	}
	return st.keyBeforeHashing(s, key, q)
}

var errHashedMeanwhile = errors.New("the caller's key became secret at about this time, so its usage is in two rows")

func hasHash(key string) bool { return strings.Contains(key, caller.HashPrefix) }

// keyBeforeHashing returns the key in plain text, if the period's usage is from before the attribute became secret.
// Otherwise it returns the key that it is given.
func (st *State) keyBeforeHashing(s *subject, key string, period usagehistory.Query) (string, error) {
	hasUsage := func(key string) bool {
		period.Key = key
		return st.HasUsage(period)
	}
	plain := s.typedKey()
	switch {
	case !hasHash(key) || hasHash(plain) || !hasUsage(plain):
		return key, nil
	case hasUsage(key):
		return "", fmt.Errorf("%w: report all keys to see both, or specify %s for the later one", errHashedMeanwhile, key)
	}
	return plain, nil
}

// soleKey returns the one key of a subject that a report or a link is about. unresolved is the error of resolve.
//
// A change applies to all readings of a text, but these can show only one. So it is the one with usage in the
// period, which makes the report the same as one of all. That caller may have left the policies since.
func (st *State) soleKey(s *subject, unresolved error, period usagehistory.Query) (string, error) {
	if _, isAmbiguous := errors.AsType[ambiguous](unresolved); isAmbiguous {
		return "", unresolved
	}
	idleKey, err := st.keyWithoutUsage(s, unresolved)
	keys := st.keysEverCounted(s)
	if len(keys) == 1 && err == nil {
		return idleKey, nil
	}
	used := slices.DeleteFunc(keys, func(key string) bool {
		period.Key = key
		return !st.HasUsage(period)
	})
	used = st.withoutHashesInCode(used, period)
	switch {
	case len(used) == 0:
		return idleKey, err
	case len(used) == 1, s.place == anywhere && used[0] == s.Keys[0]:
		return used[0], nil
	}
	return "", severalKeys(s.text, used)
}

// withoutHashesInCode omits the hash of a value in code if its readable key is listed too. That one's report has both.
func (st *State) withoutHashesInCode(keys []string, period usagehistory.Query) []string {
	period.Policy = cmp.Or(period.Policy, codekey.Policy)
	for _, key := range slices.Clone(keys) {
		period.Key = codekey.Hashed(key)
		if i := slices.Index(keys, period.Key); i >= 0 && period.Policy == codekey.Policy && st.HasUsage(period) {
			keys = slices.Delete(keys, i, i+1)
		}
	}
	return keys
}

// keysEverCounted returns each key under which a subject may have usage.
func (st *State) keysEverCounted(s *subject) (keys []string) {
	add := func(key string) {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	for _, reading := range s.readings {
		for _, r := range reading.usageKeys() {
			add(r.Key)
		}
	}
	for _, n := range st.unlistedCallers(s.text) {
		add(n.Keys[0])
	}
	return keys
}

// keyWithoutUsage returns the key under which the first request of a subject would be counted.
func (st *State) keyWithoutUsage(s *subject, unresolved error) (string, error) {
	if _, isUncounted := errors.AsType[uncounted](unresolved); unresolved != nil && !isUncounted {
		return "", unresolved
	}
	var keys []string
	for _, r := range s.readings {
		key := r.Keys[0]
		if !st.canBeCounted(&r, unresolved) || slices.Contains(keys, key) {
			continue
		}
		if r.place == inPolicy && st.listedKey(key) == key {
			return key, nil
		}
		keys = append(keys, key)
	}
	switch len(keys) {
	case 0:
		return "", uncounted(s.noRule("", ""))
	case 1:
		return keys[0], nil
	}
	return "", severalKeys(s.text, keys)
}

// canBeCounted reports whether the cluster has limits for a reading. unresolved is nil or uncounted.
func (st *State) canBeCounted(r *subject, unresolved error) bool {
	isUnlimited := func(p *policy.Policy) bool { return billing.HasUnlimitedPlan(p, r.Keys[0]) }
	switch {
	case len(r.Own) > 0 || slices.ContainsFunc(st.Policies, isUnlimited):
		return true
	case r.place == inPolicy:
		return false
	case r.place == inCode:
		return r.hasLimitsInCode()
	case r.place == inDirectChecks:
		return r.hasDirectChecks || (st.ruleCount() == 0 && !r.hasLimitsInCode())
	}
	return unresolved == nil && !r.onlySharesCounters()
}

func severalKeys(text string, keys []string) error {
	named := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key == text })
	message := fmt.Sprintf("%q is ambiguous: specify %s", text, strings.Join(named, " or "))
	if len(named) < len(keys) {
		message += "; for the usage of direct checks with this key, add --rule inline"
	}
	return ambiguous(message)
}
