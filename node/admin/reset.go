package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A resetTally adds up what a reset has done to each batch of callers.
type resetTally struct {
	found  int // counters, including those of slots that stay taken
	limits int // counters that were reset
	// callers has the key of each counter, and whether all its holders have responded.
	callers map[string]bool
	// direct has the first counters of direct checks that were reset, and spared those that were left.
	direct, spared []transport.Check
	slots          slotCount
	pauseNote      string
	// spenders are the readings of a bare value that had spent something.
	spenders []string
	hasRule  bool // a rule's counter is among them
}

// reset resets the subject's counters: under the limits that count it, and under those in the request.
// It also ends the subject's pause. unresolved is the error of resolveSubject.
func (a *api) reset(o *ChangeRequest, s *subject, unresolved error) (any, error) {
	named, err := parseDirectLimits(o.Limits)
	if err != nil {
		return nil, err
	}
	unresolved = s.chooseNamesake(o, unresolved)
	isForDirect := len(named) > 0 || o.Policy == DirectPolicy
	if o.OwnOnly && !isForDirect && s.onlySharesCounters() {
		return nil, fmt.Errorf("%s has no counters of its own: it shares those of %s", s.Keys[0], withoutRule(s.Derived[0].Key))
	}
	if o.OwnOnly {
		s.Derived = nil
	}
	if _, isUncounted := errors.AsType[uncounted](unresolved); unresolved != nil && !isUncounted && !isForDirect {
		return a.resetOnlyPause(o, s, unresolved)
	}

	// A paused key paces outbound calls. With its counters gone, they would exceed the provider's limit.
	if !isForDirect && o.allowsDirect(s) && a.isPaused(s.text) && len(a.directLimitsOf(s)) > 0 {
		response, err := a.resetOnlyPause(o, s, nil)
		response.addNote("what the key has spent still counts: run the reset again to clear that")
		return response, err
	}

	g := a.findGroup(s, append(s.groupLimits(o), named...))
	t := resetTally{callers: map[string]bool{}}
	for batch := range g.batches() {
		peeks := a.countersToReset(o, s, batch, named, &t)
		if len(s.readings) > 1 && !s.Group {
			t.spenders = firstDistinct(a.withHits(peeks), func(c transport.Check) string { return withoutRule(c.Key) })
		}
		a.resetBatch(o, peeks, &t)
	}
	if s.Group && len(named) > 0 {
		// The pattern itself was tried as a key too.
		maps.DeleteFunc(t.callers, func(key string, isReset bool) bool { return isReset && g.rules[key] == nil })
	}
	if t.found == 0 && g.failure() == "" {
		return a.resetOnlyPause(o, s, cmp.Or(unresolved, nothingToReset(o, g)))
	}

	response := a.describeReset(o, g, &t)
	a.Log.Info("operator: reset", "key", a.keyToStore(s, response.Key), "policy", o.Policy, "rule", o.Rule, "slots", o.Slots,
		"callers", len(t.callers), "author", o.Author, "reason", o.Reason)
	if len(named) == 0 && o.allowsDirect(s) {
		response.addNote(t.directNote(s))
	}
	return response, t.failure(g)
}

// directNote says which counters of direct checks a reset may have missed, or returns "". Counters survive a
// restart, but a node finds them only under the limits that checks have sent since.
func (t *resetTally) directNote(s *subject) string {
	isIdleBareValue := s.Attribute != "" && !s.Listed && len(s.reached) == 0
	switch {
	case len(t.direct) > 0:
		windows := firstDistinct(t.direct, func(c transport.Check) string { return c.Limits[0].Window.String() })
		return "this resets direct checks with a window of " + strings.Join(windows, ", ") +
			": add --limit for a limit that no check has sent since the nodes started"
	case s.isSeenDirectly() && !s.hasAllSent:
		return "a node has not said which limits direct checks send, so their counters may be left: specify those limits"
	case s.isSeenDirectly() || isIdleBareValue:
		return "no counter of a direct check was reset: if you meant one, add --limit"
	}
	return ""
}

// namesDirectLimits reports whether the limits in a reset tell that its bare value is the key of direct checks.
func (o *ChangeRequest) namesDirectLimits(s *subject) bool {
	return len(o.Limits) > 0 && o.allowsDirect(s) && s.place != anywhere && !policy.HasAttribute(s.text)
}

// onlySharesCounters reports whether rules count the subject only by what follows from it.
func (s *subject) onlySharesCounters() bool { return len(s.Own) == 0 && len(s.Derived) > 0 && !s.Group }

// countersToReset returns peeks at the counters of a batch of s. named are the limits in the request.
func (a *api) countersToReset(o *ChangeRequest, s, batch *subject, named []transport.Limit, t *resetTally) []transport.Check {
	sent := a.peeksUnder(batch, named)
	var spared []transport.Check
	if len(named) == 0 {
		for _, c := range a.sentCounters(batch) {
			if o.selects(s, &c.Limits[0]) {
				sent = append(sent, c)
			} else if o.isForAllRules() {
				spared = append(spared, c)
			}
		}
	}
	if t.direct == nil {
		t.direct = sent
	}
	if t.spared == nil {
		t.spared = spared
	}
	if o.namesDirectLimits(s) {
		return sent
	}
	peeks := append(a.limitsOf(batch, o), sent...)
	return append(peeks, a.dormantCounters(batch, o, peeks)...)
}

func (a *api) resetBatch(o *ChangeRequest, peeks []transport.Check, t *resetTally) {
	if len(peeks) == 0 {
		return
	}
	t.found += len(peeks)
	for i := range peeks {
		t.callers[withoutRule(peeks[i].Key)] = true
		t.hasRule = t.hasRule || peeks[i].Limits[0].Policy != ""
	}
	note, missed := a.endPauses(o.Key, peeks)
	t.pauseNote = cmp.Or(t.pauseNote, note)
	t.slots.add(a.countSlots(peeks))
	if !o.Slots {
		peeks = slices.DeleteFunc(peeks, isConcurrencyPeek)
	}
	t.limits += len(peeks)
	for _, c := range append(missed, a.Store.Reset(peeks)...) {
		t.callers[withoutRule(c.Key)] = false
	}
}

// resetOnlyPause responds to a reset that has found no counter. Unless the key was paused, it is
// refused for the reason given, which may be nil.
func (a *api) resetOnlyPause(o *ChangeRequest, s *subject, reason error) (Reset, error) {
	note, _ := a.endPauses(o.Key, nil)
	switch {
	case note != "":
		a.Log.Info("operator: end pause", "key", a.keyToStore(s, o.Key), "author", o.Author, "reason", o.Reason)
	case reason != nil:
		if err := a.refuseUnknownRule(o, s); err != nil {
			return Reset{}, err
		}
		advice := cmp.Or(joinNotes(a.narrowerNotes(s, o)...), s.codeKeyHint(), "if the checks carry their own limits, specify those limits too")
		return Reset{}, fmt.Errorf("%w; %s", reason, joinNotes(advice, s.sparedNote()))
	}
	response := Reset{Key: o.Key, Region: a.region()}
	response.addNote(cmp.Or(note, "nothing was spent"))
	return response, nil
}

func nothingToReset(o *ChangeRequest, g *group) error {
	s := g.subject
	switch {
	case s.Group && len(g.rules) == 0:
		return fmt.Errorf("%s: the usage history has no matching caller whose requests still count", s.Keys[0])
	case o.allowsDirect(s) && (s.hasDirectChecks || o.Policy == DirectPolicy):
		return fmt.Errorf("%s has spent nothing under the limits that the nodes know", s.Keys[0])
	}
	return errors.New(s.noRule(o.Policy, o.Rule))
}

func (a *api) describeReset(o *ChangeRequest, g *group, t *resetTally) Reset {
	s := g.subject
	r := Reset{Key: s.Keys[0], Limits: t.limits, Region: a.region()}
	r.Effect = a.effectOf(&change{request: o, subject: s, probes: a.probesOf(s, o)})
	r.addNote(s.sharedCountersNote(o))
	switch {
	case s.Group:
		r.Callers = len(t.callers)
		if len(t.direct) > 0 && !t.hasRule {
			r.Key = a.directOverride(s).Key
		}
	case o.namesDirectLimits(s), len(t.direct) > 0 && len(o.Limits) == 0 && t.direct[0].Limits[0].Rule == transport.Inline:
		r.Key = a.directOverride(s).Key
	case len(t.spenders) == 1:
		r.Key = t.spenders[0]
	case s.onlySharesCounters():
		r.Key = string(s.Derived[0].Key)
	}
	if len(t.spared) > 0 {
		r.addNote("the direct checks of " + keysOf(t.spared) + " are not reset: add --direct for those")
	}
	if r.Key == s.Keys[0] || len(t.direct) == 0 {
		r.addNote(a.narrowerNotes(s, o)...)
	}
	if len(t.spenders) > 1 {
		r.addNote("this resets " + listOf(t.spenders) + ": to reset only one, specify NAME=VALUE or --direct")
	}
	r.addNote(g.doubt)
	r.addNote(s.unknownRulesNote(o))
	if len(t.direct) > 0 && len(o.Limits) == 0 && r.Region != "" {
		r.addNote("a limit that only the checks of another region send is not reset: repeat this there")
	}
	r.addNote(t.pauseNote)
	r.addNote(a.regions().resetNote())
	if o.Slots {
		t.slots.reportFreed(&r)
	} else {
		t.slots.reportTaken(&r)
	}
	if !s.isUncounted() {
		r.Reached = new(len(s.callers()))
	}
	return r
}

// failure returns an error if the reset has left callers out.
func (t *resetTally) failure(g *group) error {
	missed := slices.DeleteFunc(slices.Sorted(maps.Keys(t.callers)), func(key string) bool { return t.callers[key] })
	done := fmt.Sprintf("%s has been reset only in part, for %d of its callers: ", g.subject.Keys[0], len(t.callers)-len(missed))
	switch {
	case len(missed) > 0 && !g.subject.Group:
		return problem(http.StatusServiceUnavailable,
			fmt.Sprintf("the holder of %q did not respond, so the key may not have been reset: try again", missed[0]))
	case len(missed) > 0:
		names := strings.Join(firstDistinct(missed, func(key string) string { return key }), ", ")
		silent := fmt.Sprintf("the holders of %d did not respond (%s): try again", len(missed), names)
		return problem(http.StatusServiceUnavailable, done+joinNotes(silent, g.failure()))
	case g.failure() != "":
		return problem(http.StatusConflict, done+g.failure())
	}
	return nil
}

func (r *Reset) addNote(notes ...string) { r.Note = r.Effect.add(notes...) }

// sharedCountersNote names the counters that a reset takes although they are not the subject's own,
// or returns "".
func (s *subject) sharedCountersNote(o *ChangeRequest) string {
	var keys []string
	for _, c := range s.Derived {
		if key := withoutRule(c.Key); o.matchesLimit(&c.Limits[0]) && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 || s.Group {
		return ""
	}
	others := "callers"
	if strings.Contains(s.Keys[0], "=sha256:") {
		others = "credentials"
	}
	return fmt.Sprintf("this resets the counters of %s, which other %s share", strings.Join(keys, " and "), others)
}

// limitsOf returns peeks at the limits that count a subject and that the request applies to.
func (a *api) limitsOf(s *subject, o *ChangeRequest) []transport.Check {
	peeks := a.peeks(s)
	for _, c := range peeks {
		if l := &c.Limits[0]; l.Text == policy.Unlimited && l.Count > 0 && l.Unit != bucket.Places {
			peeks = append(peeks, liftedPeeks(c, s.Terms.Of(&c).Limits)...)
		}
	}
	return slices.DeleteFunc(peeks, func(c transport.Check) bool { return !o.matchesLimit(&c.Limits[0]) })
}

// liftedPeeks returns peeks at the rate limits that apply again when an unlimited override ends.
func liftedPeeks(unlimited transport.Check, own []transport.Limit) (peeks []transport.Check) {
	for i := range own {
		if own[i].Unit != bucket.Places {
			peeks = append(peeks, transport.Check{Key: unlimited.Key, Limits: own[i : i+1]})
		}
	}
	return peeks
}
