package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// This file stores overrides and blocks, and removes them.

// Set sets an override or a block.
func (x *Executor) Set(kind string, body adminapi.ChangeRequest) (*adminapi.ChangeResult, error) {
	o, s, unresolved := x.resolve(body)
	if err := x.checkStamp(kind, o); err != nil {
		return nil, err
	}
	c, err := x.planSet(kind, o, s, unresolved)
	if err != nil {
		return nil, err
	}
	if kind == overrides.Block {
		return x.put(c)
	}
	lockouts := x.lockoutsToRaise(s, o, &c.requested[0])
	response, err := x.put(c)
	if err != nil {
		return nil, err
	}
	x.endLockouts(&lockouts)
	return lockouts.report(response)
}

// checkStamp returns an error if a request expects another record than the active one.
func (st *State) checkStamp(kind string, o *request) error {
	isExpected := func(r overrides.Record) bool {
		return r.Kind == kind && r.Policy == o.Policy && r.Rule == o.Rule && r.Stamp == o.IfStamp
	}
	if o.IfStamp != 0 && !slices.ContainsFunc(st.Store.OfKey(o.Key), isExpected) {
		return fmt.Errorf("the %s has changed or ended since, so it was left as it is", kind)
	}
	return nil
}

// Remove removes an override or a block. For a block, it also ends the subject's lockouts.
func (x *Executor) Remove(kind string, body adminapi.ChangeRequest) (*adminapi.ChangeResult, error) {
	o, s, unresolved := x.resolve(body)
	if err := x.checkStamp(kind, o); err != nil {
		return nil, err
	}
	// Other errors do not matter, because a record stays removable after the policies have changed.
	if _, isAmbiguous := errors.AsType[ambiguous](unresolved); isAmbiguous && len(o.Limits) > 0 {
		s.keepCandidates(s.candidates(), nil) // only direct checks carry limits
	} else if isAmbiguous {
		if err := x.chooseCandidateToRemove(kind, o, s, unresolved); err != nil {
			return nil, err
		}
	}
	var lockouts lockoutResult
	var regionNote string
	if kind == overrides.Block {
		named, err := parseDirectLimits(o.Limits)
		if err != nil {
			return nil, err
		}
		lockouts = x.lockoutsToUnblock(s, o, named)
		x.endLockouts(&lockouts)
		if lockouts.isPossible {
			regionNote = x.lockoutNote()
		}
	}
	c, err := x.planRemoval(kind, o, s)
	switch {
	case err != nil && !lockouts.found() && regionNote != "":
		return nil, fmt.Errorf("%w; %s", err, regionNote)
	case err != nil && !lockouts.found():
		return nil, err
	case err != nil && lockouts.failure() != "":
		return nil, UnavailableError(lockouts.failure())
	case err != nil: // there was no block, but a lockout
		ended := overrides.Record{Kind: kind, Key: withoutRule(lockouts.ended[0].Key), Removed: true}
		response := adminapi.ChangeResult{Record: ended, Missed: []string{}}
		return lockouts.report(&response, lockouts.warning(), regionNote)
	}
	response, err := x.put(c)
	if err != nil {
		return nil, err
	}
	return lockouts.report(response, lockouts.warning(), regionNote)
}

// store stores records on all nodes. A node that has not responded is only named, because it catches up by itself.
func (x *Executor) store(records []overrides.Record) (*adminapi.ChangeResult, error) {
	var caveat string
	response := &adminapi.ChangeResult{Records: records, Region: x.Regions.Name(), Missed: []string{}}
	for i := range records {
		r := &records[i]
		result, err := x.Writer.Put(*r)
		if err != nil && i > 0 {
			return nil, ConflictError(fmt.Sprintf("%s was changed, but not %s: %v", records[0].Key, r.Key, err))
		}
		if err != nil {
			return nil, err
		}
		r.Stamp = result.Stamp
		caveat = cmp.Or(caveat, result.Caveat)
		response.Missed = append(response.Missed, result.Missed...)
		if newer, isRaced := result.Newer.(*overrides.Record); isRaced && !slices.EqualFunc(r.Layers(), newer.Layers(), hasSameEffect) {
			response.Superseded = true
			response.Effect.Add("not applied: another operator changed it at the same time. Now active: " + newer.Top().Describe())
		}
	}
	response.Effect.Add(caveat)
	slices.Sort(response.Missed)
	response.Missed = slices.Compact(response.Missed)
	response.Record = records[0]
	response.Note = response.Effect.Note()
	return response, nil
}

// hasSameEffect reports whether two concurrent changes agree, as when two scripts block one caller.
func hasSameEffect(a, b *overrides.Record) bool {
	hasSameLimits := slices.Equal(a.Limits, b.Limits) && a.Equal(b.Extent)
	return a.Removed == b.Removed && overrides.EndTogether(a, b) && hasSameLimits
}

// put stores a change, and responds with its effect.
func (x *Executor) put(c *change) (*adminapi.ChangeResult, error) {
	effect := x.effectOf(c)
	response, err := x.store(c.pending)
	if err != nil {
		return nil, err
	}
	if s := c.subject; s != nil && (!s.isUncounted() || c.requested[0].Kind == overrides.Override) {
		response.Reached = new(len(s.callers()))
	}
	if response.Superseded {
		return response, nil
	}
	effect.Add(response.Effect.Notes...)
	response.Effect = effect
	response.Remains = c.isRemoval() && len(effect.Wins) > 0
	response.Note = response.Effect.Note()
	return response, nil
}
