package pushes

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// This file turns the changes of a draft into versions. It fixes their meaning, so that nothing is worked out again later.

// Complete sets Versions and After, for a preview. Commit does that again, with the real step.
func (d *Draft) Complete() { d.completeAs(Step{Stamp: replica.Forever}) }

// LastPush returns the highest number of a push after the draft.
func (d *Draft) LastPush() int64 {
	if len(d.Named(Pushed)) == 0 {
		return d.History.LastPush
	}
	return d.History.LastPush + 1
}

func (d *Draft) completeAs(step Step) {
	d.Versions = nil
	for _, c := range d.Changes {
		v := d.newVersion(c.Policy, step)
		v.State, v.Circumstances = c.State, c.Circumstances
		switch {
		case c.Restored != nil:
			d.restore(v, c.Restored)
		case c.State == Pushed:
			v.Reach = d.reachOfPush(c.Policy, step)
		case c.State == Removed:
			v.Reach = d.reachOfRemoval(c.Policy)
		}
		if c.State == Pushed {
			v.Push, v.Files, v.HasHashes = d.LastPush(), c.Files.refs(), c.Files.haveHashes()
		}
		v.Unmatched = d.Unmatched
		d.Versions = append(d.Versions, v)
	}
	d.After = d.Before.with(d.Versions...)
	for d.endRename(step) {
	}
	slices.SortFunc(d.Versions, func(a, b *Version) int { return strings.Compare(a.Policy, b.Policy) })
	// A version of this step takes the place of one that was not stored yet.
	d.leftOut = slices.DeleteFunc(d.leftOut, func(v *Version) bool { return d.After.Of(v.Policy) != v })
}

// newVersion returns one that follows the own files.
func (d *Draft) newVersion(policy string, step Step) *Version {
	old := d.Before.Of(policy).Step
	if slices.ContainsFunc(d.leftOut, func(v *Version) bool { return v.Policy == policy }) {
		old = d.History.Of(policy).Step
	}
	return &Version{Policy: policy, Step: step, Origin: step, Replaced: old, Parent: &old, Author: d.Author, Reason: d.Reason}
}

// restore makes a version continue the line of an earlier one.
func (d *Draft) restore(v, earlier *Version) {
	v.Restores, v.Parent, v.Origin = new(earlier.Push), earlier.Parent, earlier.Origin
	v.Reach, v.OwnFiles = earlier.Reach, earlier.OwnFiles
	if v.State == Pushed && (earlier.Since == Step{} || !d.isUndoneTo(earlier)) {
		v.Reach = d.reachOfPush(v.Policy, v.Step)
	}
}

// isUndoneTo reports whether a rollback to a version undoes its policy's last step, and is no choice by number.
func (d *Draft) isUndoneTo(earlier *Version) bool {
	parent := d.Before.Of(earlier.Policy).Parent
	return parent != nil && *parent == earlier.Step
}

// reachOfPush lets a policy keep its place, or take that of the policies which it renames.
func (d *Draft) reachOfPush(policy string, step Step) Reach {
	r := Reach{Since: step}
	takePlaceOf := func(v *Version) {
		// A removed first push gets its place back, unless another has taken it.
		isVacant := len(among(v.Bars, d.Before.sinceOfPushes())) > 0
		if (v.State == Pushed || isVacant || (d.Restores != nil && v.Since != Step{})) && v.Since.Compare(r.Since) < 0 {
			r.Since = v.Since
		}
	}
	old := d.Before.Of(policy)
	takePlaceOf(old)
	if old.State == Pushed {
		r.Heirs = among(old.Heirs, d.Before.PushedPolicies())
	}
	for _, name := range d.Named(Removed) {
		if d.Restores == nil {
			takePlaceOf(d.Before.Of(name))
		}
	}
	return r
}

func (d *Draft) reachOfRemoval(policy string) Reach {
	old := d.Before.Of(policy)
	r := Reach{Heirs: d.Named(Pushed), Since: old.Since}
	r.HidesFiles = d.LacksNodes || len(without(d.SeenFiles(policy), []string{""})) > 0
	if len(r.Heirs) == 0 && slices.Contains(d.Before.firstPush(), policy) {
		r.Bars = without(d.Before.sinceOfPushes(), []Step{old.Since})
	}
	return r
}

// endRename drops the heirs that follow the own files again from one removal, and reports whether there was one.
// Without heirs the rename is over, and the old name follows its files too. Otherwise a node would have no policy once
// its file gets the old name back.
func (d *Draft) endRename(step Step) bool {
	isEnded := func(heir string) bool { return d.After.Of(heir).State == OwnFiles }
	i := slices.IndexFunc(d.After.Versions, func(v *Version) bool {
		return v.State == Removed && slices.ContainsFunc(v.Heirs, isEnded)
	})
	if i < 0 {
		return false
	}
	old := d.After.Versions[i]
	v := d.newVersion(old.Policy, step)
	if heirs := slices.DeleteFunc(slices.Clone(old.Heirs), isEnded); len(heirs) > 0 {
		v.State, v.Reach, v.Circumstances, v.Origin = Removed, old.Reach, old.Circumstances, old.Origin
		v.Heirs = heirs
	}
	if d.Restores != nil { // the next rollback must not return to the rename
		v.Restores, v.Parent = new(int64(0)), nil
	}
	v.Unmatched = d.Unmatched
	d.Versions = append(slices.DeleteFunc(d.Versions, func(other *Version) bool { return other == old }), v)
	d.After = d.After.with(v)
	return true
}
