package pushes

import (
	"errors"
	"fmt"
	"slices"
)

// A Rollback says which versions to bring back.
type Rollback struct {
	// Policy is "" for all policies of one step.
	Policy string
	// To is the number of a push. With 0, the last step is undone.
	To int64
	// IfSince refuses the rollback unless the heads that it names have this stamp. It may be 0.
	IfSince int64
}

const rollbackAdvice = ": name a push that stint policy history lists, push the files again, or run stint policy push --own-files"

// ErrMoved refuses a rollback whose heads are not those that the operator or its checks have seen.
var ErrMoved = errors.New("the policies have changed since, so they were left as they are")

var errNoParent = errors.New("the history does not have what preceded the active policies" + rollbackAdvice)

// RollBack adds the changes of a rollback. It returns, by policy, the own files that the nodes must still have. A nil
// value means that those are unknown.
func (d *Draft) RollBack(o Rollback) (ownFiles map[string]FileSums, err error) {
	if len(d.History.History) == 0 {
		return nil, errors.New("nothing has been pushed, so the nodes use their own policy files")
	}
	find := d.parentsOfLastStep
	if o.To != 0 {
		find = d.versionsOfPush
	}
	targets, err := find(o)
	if err != nil {
		return nil, err
	}
	d.Restores, ownFiles = new(int64(0)), map[string]FileSums{}
	for _, v := range targets {
		c := &Change{Policy: v.Policy, State: v.State, Restored: v}
		if c.Files, err = d.restorableFiles(v); err != nil {
			return nil, fmt.Errorf("cannot restore push %d: %w; push its files again", v.Push, err)
		}
		if v.State == OwnFiles {
			ownFiles[v.Policy] = d.Before.Of(v.Policy).OwnFiles
		}
		d.Changes = append(d.Changes, c)
		*d.Restores = max(*d.Restores, v.Push)
	}
	return ownFiles, nil
}

// RestoresNothing reports whether each change of a rollback has the files that are active.
func (d *Draft) RestoresNothing() bool {
	return !slices.ContainsFunc(d.Changes, func(c *Change) bool {
		return c.State != Pushed || !d.Before.Of(c.Policy).HasSameFiles(&Version{Files: c.Files.refs()})
	})
}

func (d *Draft) restorableFiles(v *Version) (Files, error) {
	if v.HashKey != "" && v.HashKey != d.History.hashKeyName {
		return nil, errors.New("its secrets were hashed with another hash key")
	}
	return d.History.FilesOf(v)
}

func (o *Rollback) checkUnchanged(head *Version) error {
	if o.IfSince != 0 && o.IfSince != head.Step.Stamp {
		return ErrMoved
	}
	return nil
}

// versionsOfPush returns the versions with a number that are no heads.
func (d *Draft) versionsOfPush(o Rollback) ([]*Version, error) {
	found := slices.DeleteFunc(slices.Clone(d.History.History), func(v *Version) bool {
		return v.Push != o.To || (o.Policy != "" && v.Policy != o.Policy)
	})
	switch {
	case len(found) == 0 && o.Policy != "":
		return nil, fmt.Errorf("the history of %.40s has no push %d"+rollbackAdvice, o.Policy, o.To)
	case len(found) == 0:
		return nil, fmt.Errorf("the history has no push %d"+rollbackAdvice, o.To)
	}
	// Concurrent pushes can have the same number.
	if err := checkOneStep(found, fmt.Sprint("stint policy rollback POLICY ", o.To)); err != nil {
		return nil, err
	}
	if err := o.checkUnchanged(d.Before.Of(found[0].Policy)); err != nil {
		return nil, err
	}
	latest := found[0].Step
	found = slices.DeleteFunc(found, func(v *Version) bool { return v.Step != latest || d.Before.Of(v.Policy).Push == o.To })
	if len(found) == 0 {
		return nil, fmt.Errorf("push %d is already active", o.To)
	}
	return found, nil
}

// parentsOfLastStep returns the parents of the heads that a rollback names, and of the other sides of their renames.
func (d *Draft) parentsOfLastStep(o Rollback) (parents []*Version, err error) {
	heads, err := d.toUndo(o.Policy)
	if err != nil {
		return nil, err
	}
	if err := o.checkUnchanged(heads[0]); err != nil {
		return nil, err
	}
	for i := 0; i < len(heads); i++ {
		parent := d.parentOf(heads[i])
		if parent == nil {
			return nil, errNoParent
		}
		parents = append(parents, parent)
		for _, other := range d.Before.Versions {
			if !slices.Contains(heads, other) && d.areOfOneRename(heads[i], other) {
				heads = append(heads, other)
			}
		}
	}
	return parents, nil
}

func (d *Draft) toUndo(policy string) (heads []*Version, err error) {
	if policy != "" {
		if head := d.Before.Of(policy); head.Step != (Step{}) {
			return []*Version{head}, nil
		}
		return nil, fmt.Errorf("the policy %.40q has not been pushed; stint policy history lists those that have", policy)
	}
	heads = d.lastSteps()
	if err := checkOneStep(heads, "stint policy rollback POLICY"); err != nil {
		return nil, err
	}
	heads = slices.DeleteFunc(heads, func(v *Version) bool { return v.State != Pushed && v.Parent == nil })
	if len(heads) == 0 {
		return nil, errNoParent
	}
	return heads, nil
}

// parentOf returns nil if the history lacks it.
func (d *Draft) parentOf(v *Version) *Version {
	switch {
	case v.Parent == nil:
		return nil
	case v.IsLeftOut:
		return &Version{Policy: v.Policy}
	}
	return d.History.find(v.Policy, *v.Parent)
}

// areOfOneRename reports whether one step has made two heads, and has either removed just one of their policies, or
// ended a rename between them.
func (d *Draft) areOfOneRename(a, b *Version) bool {
	endsRename := func(from, to *Version) bool {
		parent := d.parentOf(from)
		return to.State == OwnFiles && parent != nil && parent.State == Removed && slices.Contains(parent.Heirs, to.Policy)
	}
	isOfOneOrigin := a.Origin == b.Origin
	removesOne := isOfOneOrigin && (a.State == Removed) != (b.State == Removed)
	endsOne := (isOfOneOrigin || a.Step == b.Step) && (endsRename(a, b) || endsRename(b, a))
	return b.Parent != nil && (removesOne || endsOne)
}
