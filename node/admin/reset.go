package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// maxReset bounds the callers of a group that are reset at once.
const maxReset = 1000

// reset resets the subject's counters: under the limits that count it, and under those in the request.
// It also ends the subject's pause.
func (a *api) reset(o *ChangeRequest, s *subject, err error) (any, error) {
	inline, bad := s.inlinePeeks(o)
	if bad != nil {
		return nil, bad
	}
	if o.OwnOnly && len(s.Own) == 0 && len(s.Derived) > 0 && !s.Group {
		return nil, fmt.Errorf("%s has no counters of its own: it shares those of %s", s.Keys[0], withoutRule(s.Derived[0].Key))
	}
	if o.OwnOnly {
		s.Derived = nil
	}
	peeks := append(a.limitsOf(s, o), inline...)
	if none := uncounted(""); len(inline) > 0 || (len(peeks) > 0 && errors.As(err, &none)) {
		err = nil
	}
	if len(peeks) == 0 && err == nil && s.Group && len(s.reached) == 0 {
		where := ""
		if a.region() != "" {
			where = " to region " + a.region()
		}
		err = fmt.Errorf("%s: no matching caller sent a request%s in the last minute. Specify a single caller", s.Keys[0], where)
	}
	if len(peeks) == 0 && err == nil {
		err = errors.New(s.noRule(o.Policy, o.Rule))
	}
	if err != nil {
		if note, _ := a.endPauses(o.Key, nil); note != "" {
			a.Log.Info("operator: end pause", "key", a.keyToStore(s, o.Key), "author", o.Author, "reason", o.Reason)
			return Reset{Key: o.Key, Note: note, Region: a.region()}, nil
		}
		return nil, fmt.Errorf("%w; if the checks carry their own limits, specify those limits too", err)
	}
	pauseNote, err := a.endPauses(o.Key, peeks)
	if err != nil {
		return nil, err
	}
	slots := a.countSlots(peeks)
	if !o.Slots {
		peeks = slices.DeleteFunc(peeks, isConcurrencyPeek)
	}
	if missed := a.Store.Reset(peeks); len(missed) > 0 {
		return nil, notReset(string(missed[0].Key))
	}
	key := s.Keys[0]
	if len(s.Own) == 0 && len(s.Derived) > 0 && !s.Group {
		key = string(s.Derived[0].Key)
	}
	a.Log.Info("operator: reset", "key", a.keyToStore(s, key), "policy", o.Policy, "rule", o.Rule, "slots", o.Slots,
		"author", o.Author, "reason", o.Reason)
	response := Reset{Key: key, Limits: len(peeks), Note: s.sharedCountersNote(o), Region: a.region()}
	if s.Group && response.Region != "" {
		response.Note = "callers that only other regions have seen are not reset: repeat this there"
	}
	response.addNote(pauseNote)
	response.addNote(a.regions().resetNote())
	if o.Slots {
		slots.reportFreed(&response)
	} else {
		slots.reportTaken(&response)
	}
	if !s.isUncounted() {
		response.Reached = new(len(s.callers()))
	}
	return response, nil
}

func (r *Reset) addNote(note string) {
	if note != "" {
		r.Note = strings.TrimPrefix(r.Note+"; "+note, "; ")
	}
}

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
	peeks := a.peeks(s, maxReset)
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

// inlinePeeks returns peeks at the inline limits that the request names.
func (s *subject) inlinePeeks(o *ChangeRequest) (peeks []transport.Check, err error) {
	keys := map[string]bool{strings.TrimSpace(o.Key): true}
	for i := range s.reached {
		keys[s.reached[i].Key] = true // as the checks write it
	}
	for _, text := range o.Limits {
		l, err := bucket.Parse(text)
		if err != nil {
			return nil, err
		}
		for key := range keys {
			peeks = append(peeks, transport.Check{
				Key:    []byte(key),
				Limits: []transport.Limit{transport.NewLimit("", transport.Inline, l)},
			})
		}
	}
	return peeks, nil
}
