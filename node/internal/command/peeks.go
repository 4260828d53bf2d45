package command

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A holder knows a counter only by a hash, so a command cannot list the counters of a subject. It peeks instead: it
// sends a check without hits for each key and limit under which the subject may be counted. Those come from two places:
//
//   - The node's policies have given the subject its checks, such as Own and Derived.
//   - A program is an application that sends its own rules, such as limits in code. program_keys.go says how it
//     writes the subject's key.

// peeks returns peeks at the limits of the rules that count the subject, including those of programs.
// For a group it covers the callers in s.reached.
func (st *State) peeks(s *subject) []transport.Check {
	return withoutSharedRepeats(st.peeksWithRepeats(s))
}

// peeksWithRepeats has a shared rule for both the node and a program. Only the latter is reached by --direct.
func (st *State) peeksWithRepeats(s *subject) []transport.Check {
	if s.Group {
		return st.peeksOfGroup(s)
	}
	return st.peeksOfCaller(s)
}

func (st *State) peeksOfCaller(s *subject) []transport.Check {
	list := slices.Concat(s.Own, s.Derived)
	isHidden := map[string]bool{} // by readable key
	for _, p := range s.programs {
		keys := s.keysInProgram(p)
		if p.Policy == codekey.Policy {
			keys = st.oneKeyPerValue(s, keys, isHidden)
		}
		for _, key := range keys {
			list = append(list, st.peeksOfProgram(p, key)...)
		}
	}
	return list
}

// oneKeyPerValue leaves one of the two keys that a value has under a limit in code, because they name the same counters.
// It is the hash if the usage has only that.
func (st *State) oneKeyPerValue(s *subject, keys []string, isHidden map[string]bool) []string {
	for _, key := range slices.Clone(keys) {
		hashed := codekey.Hashed(key)
		if hashed == "" {
			continue
		}
		if _, isKnown := isHidden[key]; !isKnown {
			isHidden[key] = !s.hasReached(key) && (s.hasReached(hashed) || st.wasCounted(hashed) && !st.wasCounted(key))
		}
		keys = slices.DeleteFunc(keys, func(other string) bool { return other == hashed })
		if isHidden[key] {
			keys[slices.Index(keys, key)] = hashed
		}
	}
	return keys
}

func (s *subject) hasReached(key string) bool {
	return slices.ContainsFunc(s.reached, func(e usage.Entry) bool { return e.Key == key })
}

// peeksOfGroup covers the members that had usage in the last minute, because the others are not known. It also adds
// their Terms to those of the subject.
func (st *State) peeksOfGroup(s *subject) (list []transport.Check) {
	seen := map[string]bool{}
	for _, used := range s.reached { // one for each key and rule
		for _, p := range s.programs {
			if p.Policy == used.Policy && p.Rule == used.Rule.Rule {
				list = append(list, st.peeksOfProgram(p, used.Key)...)
			}
		}
		if seen[used.Key] {
			continue
		}
		seen[used.Key] = true
		for _, member := range st.Callers(used.Key) {
			if used.Policy == "" && member.Attribute != "" {
				continue // the key 42 of a direct check is not the caller user=42
			}
			list = append(list, member.Own...)
			s.Terms = append(s.Terms, member.Terms...)
		}
	}
	return list
}

// withoutSharedRepeats leaves one peek where a program and the node have the same shared rule.
func withoutSharedRepeats(peeks []transport.Check) []transport.Check {
	type identity struct {
		key, policy, rule string
		limit             bucket.Limit
	}
	seen := map[identity]bool{}
	return slices.DeleteFunc(peeks, func(c transport.Check) bool {
		l := &c.Limits[0]
		id := identity{string(c.Key), l.Policy, l.Rule, l.Limit}
		isRepeat := l.Shared && seen[id]
		seen[id] = l.Shared
		return isRepeat
	})
}

// peeksOfProgram returns a peek at each limit that a program's rule has for a key.
func (st *State) peeksOfProgram(p adminapi.Program, key string) (list []transport.Check) {
	c := checkOfProgram(p, key)
	if len(c.Limits) > 0 {
		st.Override(&c)
	}
	for i := range c.Limits {
		list = append(list, transport.Check{Key: c.Key, Limits: c.Limits[i : i+1]})
	}
	return list
}
