package command

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A resetTally adds up what a reset has done to each batch of callers.
type resetTally struct {
	group  *group
	found  int // counters, including those of slots that stay taken
	limits int // counters that were reset
	// callers has the key of each counter, and whether all its holders have responded.
	callers map[string]bool
	// direct has the first counters of direct checks that were reset, and spared those that were left.
	direct, spared []transport.Check
	slots          slotCount
	pauseNote      string
	sharedNote     string
	// spenders are the readings of a bare value that had spent something.
	spenders []string
	hasHits  bool // a counter of a single caller had hits or a lockout
	hasRule  bool // a rule's counter is among them
}

// Reset resets the subject's counters: under the limits that count it, and under those in the request.
// It also ends the subject's pause.
func (x *Executor) Reset(body adminapi.ChangeRequest) (*adminapi.Reset, error) {
	o, s, unresolved := x.resolve(body)
	named, err := parseDirectLimits(o.Limits)
	if err != nil {
		return nil, err
	}
	if _, isAmbiguous := errors.AsType[ambiguous](unresolved); isAmbiguous && len(named) > 0 {
		s.keepCandidates(s.candidates(), nil) // only direct checks carry limits
		unresolved = nil
	}
	isForDirect := len(named) > 0 || o.Policy == overrides.DirectPolicy
	if !o.resetsSharedCounters() && !isForDirect && s.onlySharesCounters() {
		return nil, s.noOwnCounters(o)
	}
	sharedNote := s.sharedCountersNote(o)
	if !o.resetsSharedCounters() {
		s.Derived = nil
	}
	if _, isUncounted := errors.AsType[uncounted](unresolved); unresolved != nil && !isUncounted && !isForDirect {
		return x.resetOnlyPause(o, s, unresolved)
	}

	// A paused key paces outbound calls. With its counters gone, they would exceed the provider's limit.
	if !isForDirect && o.allowsDirect(s) && x.pacesCalls(s) {
		return x.resetOnlyPause(o, s, nil, "what the key has spent still counts: run the reset again to clear that")
	}

	g := x.findGroup(s, append(s.groupLimits(o), named...))
	t := resetTally{group: g, callers: map[string]bool{}, sharedNote: sharedNote}
	for batch := range g.batches() {
		peeks := x.countersToReset(o, s, batch, named, &t)
		if !s.Group && (len(s.readings) > 1 || s.hasLimitsInCode()) {
			spent := x.withHits(peeks)
			t.hasHits = len(spent) > 0
			if len(s.readings) > 1 {
				t.spenders = firstDistinct(spent, func(c transport.Check) string { return withoutRule(c.Key) })
			}
		}
		x.resetBatch(o, peeks, &t)
	}
	if s.Group && len(named) > 0 {
		// The pattern itself was tried as a key too.
		maps.DeleteFunc(t.callers, func(key string, isReset bool) bool { return isReset && g.rules[key] == nil })
	}
	if t.found == 0 && g.failure() == "" {
		return x.resetOnlyPause(o, s, cmp.Or(unresolved, nothingToReset(o, g)))
	}

	response := x.describeReset(o, &t)
	x.Log.Info("operator: reset", "key", x.keyToStore(s, response.Key), "policy", o.Policy, "rule", o.Rule, "slots", o.Slots,
		"callers", len(t.callers), "author", o.Author, "reason", o.Reason)
	return response, t.failure()
}

// resetsSharedCounters reports whether a reset also takes the counters that follow from its key, such as those of an
// API key's customer. It must name their rule.
func (o *request) resetsSharedCounters() bool { return o.Rule != "" && !o.OwnOnly }

func (s *subject) noOwnCounters(o *request) error {
	shared := withoutRule(s.Derived[0].Key)
	text := fmt.Sprintf("%s has no counters of its own: it shares those of %s", s.Keys[0], shared)
	return errors.New(joinNotes(text, s.sparedNote(), s.secretInCodeHint(o)) + ". To reset them, run: stint reset " + shellWord(shared))
}

// namesDirectLimits reports whether the limits in a reset tell that its bare value is the key of direct checks.
func (o *request) namesDirectLimits(s *subject) bool {
	return len(o.Limits) > 0 && o.allowsDirect(s) && s.place != anywhere && !policy.HasAttribute(s.text)
}

// onlySharesCounters reports whether rules count the subject only by what follows from it.
func (s *subject) onlySharesCounters() bool { return len(s.Own) == 0 && len(s.Derived) > 0 && !s.Group }

// countersToReset returns peeks at the counters of a batch of s. named are the limits in the request.
func (st *State) countersToReset(o *request, s, batch *subject, named []transport.Limit, t *resetTally) []transport.Check {
	sent := st.peeksUnder(batch, named)
	var spared []transport.Check
	if len(named) == 0 {
		for _, c := range st.sentCounters(batch) {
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
	peeks := append(st.limitsOf(batch, o), sent...)
	return append(peeks, st.dormantCounters(batch, o, peeks)...)
}

func (x *Executor) resetBatch(o *request, peeks []transport.Check, t *resetTally) {
	if len(peeks) == 0 {
		return
	}
	t.found += len(peeks)
	for i := range peeks {
		t.callers[withoutRule(peeks[i].Key)] = true
		t.hasRule = t.hasRule || peeks[i].Limits[0].Policy != ""
	}
	note, missed := x.endPauses(o.Key, peeks)
	t.pauseNote = cmp.Or(t.pauseNote, note)
	t.slots.add(x.countSlots(peeks))
	if !o.Slots {
		peeks = slices.DeleteFunc(peeks, isConcurrencyPeek)
	}
	t.limits += len(peeks)
	for _, c := range append(missed, x.Writer.Reset(peeks)...) {
		t.callers[withoutRule(c.Key)] = false
	}
}

// resetOnlyPause responds to a reset that has found no counter. Unless the key was paused, it is
// refused for the reason given, which may be nil.
func (x *Executor) resetOnlyPause(o *request, s *subject, reason error, notes ...string) (*adminapi.Reset, error) {
	note, _ := x.endPauses(o.Key, s.prefixedChecks(o))
	switch {
	case note != "":
		x.Log.Info("operator: end pause", "key", x.keyToStore(s, o.Key), "author", o.Author, "reason", o.Reason)
	case reason != nil:
		if err := x.refuseUnknownRule(o, s); err != nil {
			return nil, err
		}
		_, isAmbiguous := errors.AsType[ambiguous](reason)
		if _, isUnlisted := errors.AsType[unlisted](reason); isAmbiguous || isUnlisted {
			return nil, reason
		}
		advice := cmp.Or(joinNotes(x.narrowerNotes(s, o)...), s.codeKeyHint(), "if the checks carry their own limits, specify those limits too")
		return nil, fmt.Errorf("%w; %s", reason, joinNotes(advice, s.sparedNote()))
	}
	response := &adminapi.Reset{Key: o.Key, Region: x.Regions.Name()}
	response.Effect.Add(cmp.Or(note, "nothing was spent"))
	response.Effect.Add(notes...)
	response.Note = response.Effect.Note()
	return response, nil
}

func nothingToReset(o *request, g *group) error {
	s := g.subject
	switch {
	case s.Group && len(g.rules) == 0:
		return fmt.Errorf("%s: the usage history has no matching caller whose requests still count", s.Keys[0])
	case o.allowsDirect(s) && (s.hasDirectChecks || o.Policy == overrides.DirectPolicy):
		return fmt.Errorf("%s has spent nothing under the limits that the nodes know", s.Keys[0])
	}
	return errors.New(s.noRule(o.Policy, o.Rule))
}

func (st *State) describeReset(o *request, t *resetTally) *adminapi.Reset {
	s := t.group.subject
	r := &adminapi.Reset{Key: st.keyOfReset(o, t), Limits: t.limits, Region: st.Regions.Name()}
	r.Effect = st.effectOf(&change{request: o, subject: s, probes: st.probesOf(s, o), reset: t})
	r.Note = r.Effect.Note()
	if s.Group {
		r.Callers = len(t.callers)
	}
	if o.Slots {
		r.SlotsFreed = t.slots.taken
	} else {
		r.SlotsTaken = t.slots.taken
	}
	if !s.isUncounted() {
		r.Reached = new(len(s.callers()))
	}
	return r
}

// keyOfReset returns the key whose counters a reset has found.
func (st *State) keyOfReset(o *request, t *resetTally) string {
	s := t.group.subject
	switch {
	case s.Group:
		if len(t.direct) > 0 && !t.hasRule {
			return st.directOverride(s).Key
		}
	case o.namesDirectLimits(s), len(t.direct) > 0 && len(o.Limits) == 0 && t.direct[0].Limits[0].Rule == transport.Inline:
		return st.directOverride(s).Key
	case len(t.spenders) == 1:
		return t.spenders[0]
	case s.onlySharesCounters():
		return string(s.Derived[0].Key)
	}
	return s.Keys[0]
}

// failure returns an error if the reset has left callers out.
func (t *resetTally) failure() error {
	g := t.group
	missed := slices.DeleteFunc(slices.Sorted(maps.Keys(t.callers)), func(key string) bool { return t.callers[key] })
	done := fmt.Sprintf("%s has been reset only in part, for %d of its callers: ", g.subject.Keys[0], len(t.callers)-len(missed))
	switch {
	case len(missed) > 0 && !g.subject.Group:
		return UnavailableError(
			fmt.Sprintf("the holder of %q did not respond, so the key may not have been reset: try again", missed[0]))
	case len(missed) > 0:
		names := strings.Join(firstDistinct(missed, func(key string) string { return key }), ", ")
		silent := fmt.Sprintf("the holders of %d did not respond (%s): try again", len(missed), names)
		return UnavailableError(done + joinNotes(silent, g.failure()))
	case g.failure() != "":
		return ConflictError(done + g.failure())
	}
	return nil
}

// limitsOf returns peeks at the limits that count a subject and that the request applies to.
func (st *State) limitsOf(s *subject, o *request) []transport.Check {
	peeks := st.peeksWithRepeats(s)
	for _, c := range peeks {
		if l := &c.Limits[0]; l.IsUnlimited() && l.Count > 0 && l.Unit != bucket.Slots {
			peeks = append(peeks, liftedPeeks(c, s.Terms.Of(&c).Limits)...)
		}
	}
	peeks = slices.DeleteFunc(peeks, func(c transport.Check) bool { return !o.matchesLimit(&c.Limits[0]) })
	return withoutSharedRepeats(peeks)
}

// liftedPeeks returns peeks at the rate limits that apply again when an unlimited override ends.
func liftedPeeks(unlimited transport.Check, own []transport.Limit) (peeks []transport.Check) {
	for i := range own {
		if own[i].Unit != bucket.Slots {
			peeks = append(peeks, transport.Check{Key: unlimited.Key, Limits: own[i : i+1]})
		}
	}
	return peeks
}
