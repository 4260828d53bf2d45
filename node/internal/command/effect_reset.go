package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// resetNotes is the part of an Effect that says what a reset has taken, and what it has left.
func (st *State) resetNotes(c *change) []string {
	o, s, t := c.request, c.subject, c.reset
	notes := []string{t.sharedNote}
	if len(t.spared) > 0 {
		notes = append(notes, "the direct checks of "+keysOf(t.spared)+" are not reset: add --direct for those")
	}
	if st.keyOfReset(o, t) == s.Keys[0] || len(t.direct) == 0 {
		notes = append(notes, st.narrowerNotes(s, o)...)
	}
	if len(t.spenders) > 1 {
		notes = append(notes, "this resets "+listOf(t.spenders)+": to reset only one, specify NAME=VALUE or --direct")
	}
	notes = append(notes, t.group.doubt, st.lockedCredentialsNote(s, o), s.unknownRulesNote(o), s.unknownLimitsNote(o))
	if !t.hasHits && !s.Group && s.hasLimitsInCode() && slices.ContainsFunc(s.Keys, codekey.Is) {
		notes = append(notes, "nothing was spent under the rules that the nodes know: if the caller stays denied, compare its key with stint top")
	}
	if len(t.direct) > 0 && len(o.Limits) == 0 && st.Regions.Name() != "" {
		notes = append(notes, "a limit that only the checks of another region send is not reset: repeat this there")
	}
	notes = append(notes, t.pauseNote, st.unreachedRegionsNote())
	if o.Slots {
		notes = append(notes, t.slots.freedNotes(st.Regions.Name())...)
	} else {
		notes = append(notes, t.slots.takenNotes(st.Regions.Name())...)
	}
	if len(o.Limits) == 0 && o.allowsDirect(s) {
		notes = append(notes, t.directNote(s))
	}
	return notes
}

// sharedCountersNote says what a reset does to the counters that are not the subject's own, or returns "".
func (s *subject) sharedCountersNote(o *request) string {
	var keys []string
	for _, c := range s.Derived {
		if key := withoutRule(c.Key); o.matchesLimit(&c.Limits[0]) && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 || s.Group {
		return ""
	}
	if !o.resetsSharedCounters() {
		return "the counters of " + strings.Join(keys, " and ") + " stay, because others share them. To reset them too, name that key"
	}
	others := "callers"
	if strings.Contains(s.Keys[0], "=sha256:") {
		others = "credentials"
	}
	return fmt.Sprintf("this resets the counters of %s, which other %s share", strings.Join(keys, " and "), others)
}

// lockedCredentialsNote names the subject's credentials that stay locked out, or returns "". They have counters
// of their own.
func (st *State) lockedCredentialsNote(s *subject, o *request) string {
	var peeks []transport.Check
	var terms policy.RuleTerms
	for _, p := range st.Policies {
		for _, credential := range inspect.Credentials(p, s.typedKey(), st.Now()) {
			for _, n := range st.Callers(credential) {
				peeks, terms = append(peeks, n.Own...), append(terms, n.Terms...)
			}
		}
	}
	peeks = slices.DeleteFunc(peeks, func(c transport.Check) bool {
		return !o.matchesLimit(&c.Limits[0]) || slices.Contains(s.Keys, string(c.Key))
	})
	if len(peeks) == 0 {
		return ""
	}
	var lockouts lockoutResult
	st.findLockouts(peeks, terms, &lockouts)
	if len(lockouts.locked) == 0 {
		return ""
	}
	return fmt.Sprintf("a credential has counters of its own, so the lockout of %s stays: run stint reset %s",
		keysOf(lockouts.locked), lockouts.locked[0].Key)
}

// directNote says which counters of direct checks a reset may have missed, or returns "". The nodes
// know only a bounded number of limits.
func (t *resetTally) directNote(s *subject) string {
	isIdleBareValue := s.Attribute != "" && !s.Listed && len(s.reached) == 0
	switch {
	case len(t.direct) > 0:
		windows := firstDistinct(t.direct, func(c transport.Check) string { return c.Limits[0].Window.String() })
		return "this resets direct checks with a window of " + strings.Join(windows, ", ") +
			": add --limit if another is left"
	case s.isSeenDirectly() && !s.hasAllSent:
		return "a node has not said which limits direct checks send, so their counters may be left: specify those limits"
	case s.isSeenDirectly() || isIdleBareValue:
		return "no counter of a direct check was reset: if you meant one, add --limit"
	}
	return ""
}

// freedNotes describes a reset that has freed the slots.
func (n slotCount) freedNotes(region string) (notes []string) {
	if n.unknown > 0 {
		notes = append(notes, "more concurrency slots may have been freed: a holder did not say how many were taken")
	}
	if n.limits > 0 && region != "" {
		notes = append(notes, "each region has its own concurrency slots, and only those in "+region+" were freed")
	}
	return notes
}

// takenNotes describes a reset that has left the slots.
func (n slotCount) takenNotes(region string) (notes []string) {
	switch {
	case n.unknown > 0:
		notes = append(notes, "concurrency slots may stay taken, but a holder did not say how many: stint reset --slots frees them")
	case n.taken == 1:
		notes = append(notes, "1 concurrency slot stays taken: stint reset --slots frees it, even if its request still runs")
	case n.taken > 1:
		notes = append(notes, fmt.Sprintf("%d concurrency slots stay taken: stint reset --slots frees them, even if their requests still run", n.taken))
	}
	if n.limits > 0 && region != "" {
		notes = append(notes, "concurrency slots in regions other than "+region+" are neither counted nor freed")
	}
	return notes
}
