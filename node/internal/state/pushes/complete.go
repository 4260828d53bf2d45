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
	for d.endRename(step) { // ending one rename may end the one before it
	}
	for _, v := range d.Versions {
		d.keepFirstPushApart(v)
	}
	slices.SortFunc(d.Versions, func(a, b *Version) int { return strings.Compare(a.Policy, b.Policy) })
	// Commit also stores the removals that a whole push implies, except where this step changes the policy.
	d.leftOut = slices.DeleteFunc(d.leftOut, func(v *Version) bool { return d.After.Of(v.Policy) != v })
}

// newVersion returns one that follows the own files. Its parent is the head at the start of the draft, because the
// operator of a step in between is told that this one has superseded it.
func (d *Draft) newVersion(policy string, step Step) *Version {
	v := &Version{Policy: policy, Step: step, Origin: step, Author: d.Author, Reason: d.Reason}
	v.Replaced, v.Parent = d.History.Of(policy).Step, new(d.begunAt.Of(policy).Step)
	return v
}

// restore makes a version continue the line of an earlier one. Undoing a step also undoes what that has done to the
// reach. But a push that the operator picks by its number only brings its files, as any push does.
func (d *Draft) restore(v, earlier *Version) {
	v.Restores, v.Parent, v.Origin = new(earlier.Push), earlier.Parent, earlier.Origin
	v.Reach, v.OwnFiles = earlier.Reach, earlier.OwnFiles
	if v.State != Pushed {
		return
	}
	head := d.Before.Of(v.Policy)
	isUndo := head.Parent != nil && *head.Parent == earlier.Step
	lacksReach := earlier.Since == Step{} // the history of the combined record has none
	if !isUndo || lacksReach {
		v.Reach = d.reachOfPush(v.Policy, v.Step)
	}
}

// reachOfPush gives a policy the earliest Since among its own and those of the policies that it renames. So if shop
// was the first push, and is renamed to store, store is the first push.
func (d *Draft) reachOfPush(policy string, step Step) Reach {
	r := Reach{Since: step}
	predecessors := []string{policy}
	if d.Restores == nil {
		predecessors = append(predecessors, d.Named(Removed)...)
	}
	for _, name := range predecessors {
		if head := d.Before.Of(name); d.keepsSince(head) && head.Since.Compare(r.Since) < 0 {
			r.Since = head.Since
		}
	}
	if head := d.Before.Of(policy); head.State == Pushed {
		r.Heirs = among(head.Heirs, d.Before.PushedPolicies())
	}
	return r
}

// keepsSince reports whether a push that follows a head continues its time as a pushed policy.
func (d *Draft) keepsSince(head *Version) bool {
	switch {
	case head.Since == Step{}:
		return false
	case head.State == Pushed, d.Restores != nil:
		return true
	}
	// A first push that has ended gets its place back as long as it keeps the others out of it.
	return len(among(head.Bars, d.Before.sinceOfPushes())) > 0
}

func (d *Draft) reachOfRemoval(policy string) Reach {
	r := Reach{Since: d.Before.Of(policy).Since}
	r.HidesFiles = d.LacksNodes || len(without(d.SeenFiles(policy), []string{""})) > 0
	for _, name := range d.Named(Pushed) {
		if !d.hasFileBeside(name, policy) {
			r.Heirs = append(r.Heirs, name)
		}
	}
	return r
}

// hasFileBeside reports whether a policy has a file of its own on each node that has another's. It then has its own
// traffic, and is no new name for the other.
func (d *Draft) hasFileBeside(policy, other string) (isBeside bool) {
	for _, n := range d.Nodes {
		if !slices.Contains(n.Own, other) {
			continue
		}
		if !slices.Contains(n.Own, policy) {
			return false
		}
		isBeside = true
	}
	return isBeside
}

// keepFirstPushApart keeps the traffic that names no policy with its team, on nodes without files.
func (d *Draft) keepFirstPushApart(v *Version) {
	old, remaining := d.Before.Of(v.Policy), d.After.sinceOfPushes()
	isContinued := slices.ContainsFunc(remaining, func(since Step) bool { return since.Compare(old.Since) <= 0 })
	sharesSince := func(heir string) bool { return d.After.Of(heir).State == Pushed && d.After.Of(heir).Since == v.Since }
	switch {
	case v.State != Pushed && slices.Contains(d.Before.firstPush(), v.Policy) && !isContinued:
		v.Since, v.Bars = old.Since, remaining
	case v.State == Pushed && old.State == Removed && slices.ContainsFunc(old.Heirs, sharesSince):
		v.Since.Stamp-- // a rollback has brought back the old name of a rename, which comes before the new one
	}
}

// endRename updates one rename whose new name follows the own files again, and reports whether there was one. Take a
// rename of shop to store, and then --own-files store. That step also returns shop to the own files. Otherwise a node
// would have no policy once its file gets the name shop again. A rename to several policies lasts until all have returned.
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
	heirs := slices.DeleteFunc(slices.Clone(old.Heirs), isEnded)
	if len(heirs) > 0 || d.staysRemoved(old) {
		v.State, v.Reach, v.Circumstances, v.Origin = Removed, old.Reach, old.Circumstances, old.Origin
		v.Heirs = heirs
	}
	if d.Restores != nil && v.State == OwnFiles { // the next rollback must not return to the rename
		v.Restores, v.Parent = new(int64(0)), nil
	}
	v.Unmatched = d.Unmatched
	d.Versions = append(slices.DeleteFunc(d.Versions, func(other *Version) bool { return other == old }), v)
	d.After = d.After.with(v)
	return true
}

// staysRemoved reports whether a removal outlasts its heirs. A rollback undoes only its own step, and what a whole push
// has implied. And a file that a node still has beside another active one would add limits that nobody has asked for.
func (d *Draft) staysRemoved(v *Version) bool {
	if d.Restores != nil {
		return !v.IsLeftOut
	}
	for _, n := range d.Nodes {
		if slices.Contains(n.Own, v.Policy) && len(among(n.Own, d.After.ActiveAt(n))) > 0 {
			return v.HidesFiles
		}
	}
	return false
}
