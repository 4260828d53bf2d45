package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/overrides"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// A PushHistory has the earlier pushes. See overrides.Table.
type PushHistory interface {
	Policies() *overrides.Record
	History() []overrides.PastPush
	HistoryOf(active overrides.Part) []overrides.PastPush
	FilesOf(*overrides.PastPush) (overrides.Files, error)
}

// PlanRollback adds the changes of a rollback to a draft. It returns, by policy, the own files that the nodes
// must still have. A nil value means that those are unknown.
func PlanRollback(o *adminapi.Rollback, d *overrides.Draft, store PushHistory) (ownFiles map[string]overrides.FileSums, err error) {
	actives, err := toRollBack(o, d, store)
	if err != nil {
		return nil, err
	}
	ownFiles = map[string]overrides.FileSums{}
	wholes := map[int64][]overrides.Version{} // by stamp, so that each is unpacked once
	var restored int64
	options := *o
	for i := 0; i < len(actives); i++ { // a rename adds its other policies
		active := actives[i]
		history := store.HistoryOf(active)
		target, err := rollbackTarget(&options, history)
		if err != nil {
			return nil, err
		}
		if target.Push == 0 && !target.Removed {
			ownFiles[active.Policy] = ownFilesOf(target, history)
		}
		versions, isUnpacked := wholes[target.Stamp]
		if !isUnpacked && target.Push > 0 {
			files, err := store.FilesOf(target)
			if err != nil {
				return nil, fmt.Errorf("cannot restore push %d: %w; push its files again", target.Push, err)
			}
			versions = overrides.Split(files)
			if target.Policy == "" {
				wholes[target.Stamp] = versions
			}
		}
		for _, v := range restoredBy(o, d, active.Policy, versions) {
			// A whole push that lacks the policy has removed it.
			v.Removed = target.Removed || (target.Push > 0 && v.Files == nil)
			v.Lineage = &overrides.Lineage{Restores: new(target.Push)}
			if target.Lineage != nil { // a second rollback goes further back, and not to the bad push
				v.Lineage.Previous = target.Lineage.Previous
			}
			if !slices.ContainsFunc(d.Changes, func(c overrides.Version) bool { return c.Policy == v.Policy }) {
				d.Changes = append(d.Changes, v)
			}
		}
		restored = max(restored, target.Push)
		if o.To == 0 {
			actives, options.IfSince = withRenamed(actives, &active, d, store), 0
		}
	}
	if len(d.Changes) == 0 {
		return nil, errors.New("the nodes already use their own policy files")
	}
	d.Lineage.Restores = &restored
	return ownFiles, nil
}

// restoredBy picks from the policies of an earlier push. Unless the operator has named one that it has, a whole push
// also brings back those that later ones have left out.
func restoredBy(o *adminapi.Rollback, d *overrides.Draft, name string, versions []overrides.Version) (list []overrides.Version) {
	hasPolicy := slices.ContainsFunc(versions, func(v overrides.Version) bool { return v.Policy == name })
	for _, v := range versions {
		isLeftOut := (o.Policy == "" || !hasPolicy) && d.Before.Of(v.Policy).Stamp == 0
		if v.Policy == name || name == "" || isLeftOut {
			list = append(list, v)
		}
	}
	if name != "" && !hasPolicy {
		list = append(list, overrides.Version{Part: overrides.Part{Policy: name}})
	}
	return list
}

// toRollBack returns the active versions that a rollback is about. One without a policy stands for a whole push.
func toRollBack(o *adminapi.Rollback, d *overrides.Draft, store PushHistory) (actives []overrides.Part, err error) {
	record := store.Policies()
	switch {
	case record == nil:
		return nil, errors.New("nothing has been pushed, so the nodes use their own policy files")
	case o.Policy != "":
		active := d.Before.Of(o.Policy).Part
		if active.Stamp == 0 && o.To == 0 {
			return nil, fmt.Errorf("the policy %.40q has not been pushed; stint policy history lists those that have", o.Policy)
		}
		return []overrides.Part{active}, nil
	case o.To != 0:
		return ofPush(o.To, d, store)
	case record.Catalog == nil && record.Removed:
		return record.Parts(), nil
	}
	last := lastSteps(d)
	if err := checkOnePush(last, "stint policy rollback POLICY"); err != nil {
		return nil, err
	}
	for _, v := range d.Before.Versions {
		previous := previousOf(&v.Part)
		// What a whole push has replaced returns only with the state before that push. The first push of a later
		// policy also follows the nodes' own files, but undoing it does not undo the whole push.
		isOfLast := slices.ContainsFunc(last, func(c overrides.Version) bool {
			return c.Policy == v.Policy ||
				(isLeftOutByWhole(d, &v.Part) && previousOf(&c.Part) == previous && stepOf(&c.Part, store) <= d.Before.Base)
		})
		if isOfLast && (v.Push > 0 || previous != noPrevious) {
			actives = append(actives, v.Part)
		}
	}
	if len(actives) == 0 {
		return nil, errNoPrevious
	}
	return actives, nil
}

const noPrevious = -1

// previousOf returns the stamp to which a rollback leads, or noPrevious.
func previousOf(p *overrides.Part) int64 {
	if p.Lineage == nil || p.Lineage.Previous == nil {
		return noPrevious
	}
	return *p.Lineage.Previous
}

// lastSteps returns what a command without a policy's name could mean: the version of each active policy, pushed or
// not, and of those that have ended since.
func lastSteps(d *overrides.Draft) (versions []overrides.Version) {
	active := d.Active(&d.Before)
	var since int64
	for _, name := range active {
		v := d.Before.Of(name)
		versions, since = append(versions, v), max(since, v.Stamp)
	}
	for _, v := range d.Before.Versions {
		if !slices.Contains(active, v.Policy) && v.Stamp >= since && !isLeftOutByWhole(d, &v.Part) {
			versions = append(versions, v)
		}
	}
	return versions
}

// ofPush returns the active versions of the policies that an earlier push has had.
func ofPush(number int64, d *overrides.Draft, store PushHistory) (actives []overrides.Part, err error) {
	var found []overrides.Version
	for _, p := range store.History() {
		if p.Push == number {
			found = append(found, overrides.Version{Part: p.Part})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("the history has no push %d"+rollbackAdvice, number)
	}
	// Concurrent pushes can have the same number.
	if err := checkOnePush(found, fmt.Sprint("stint policy rollback POLICY ", number)); err != nil {
		return nil, err
	}
	for _, p := range found {
		if p.Policy == "" {
			actives = append(actives, store.Policies().Whole().Part)
		} else if active := d.Before.Of(p.Policy).Part; active.Stamp != p.Stamp {
			actives = append(actives, active)
		}
	}
	if len(actives) == 0 {
		return nil, fmt.Errorf("push %d is already active", number)
	}
	return actives, nil
}

// checkOnePush returns an error if the versions are from several pushes, which may be those of several teams.
func checkOnePush(versions []overrides.Version, usage string) error {
	names := firstDistinct(versions, func(v overrides.Version) string { return v.Policy })
	if len(names) > 1 && slices.ContainsFunc(versions, func(v overrides.Version) bool { return v.Stamp != versions[0].Stamp }) {
		return fmt.Errorf("the policies %s were not pushed together: name yours, as in %s", strings.Join(names, ", "), usage)
	}
	return nil
}

const rollbackAdvice = ": name a push that stint policy history lists, push the files again, or run stint policy push --own-files"

var errNoPrevious = errors.New("the history does not have what preceded the active policies" + rollbackAdvice)

// rollbackTarget returns the push to restore. history is that of one policy, and has its active version first.
func rollbackTarget(o *adminapi.Rollback, history []overrides.PastPush) (*overrides.PastPush, error) {
	active, earlier := history[0], history[1:]
	switch {
	case o.IfSince != 0 && o.IfSince != active.Stamp:
		return nil, errors.New("the policies have changed since, so they were left as they are")
	case o.To != 0 && o.To == active.Push:
		return nil, fmt.Errorf("push %d is already active", o.To)
	}
	for i, p := range earlier {
		if (o.To == 0 && previousOf(&active.Part) == p.Stamp) || (o.To != 0 && o.To == p.Push) {
			return &earlier[i], nil
		}
	}
	if o.To != 0 {
		return nil, fmt.Errorf("the history of %s has no push %d"+rollbackAdvice, cmp.Or(active.Policy, "the cluster"), o.To)
	}
	return nil, errNoPrevious
}

// ownFilesOf returns the nodes' own files in an earlier time without a push, as the next push has found them. It
// returns nil if they are unknown.
func ownFilesOf(target *overrides.PastPush, history []overrides.PastPush) overrides.FileSums {
	for _, p := range history {
		if previousOf(&p.Part) == target.Stamp && p.Lineage.Restores == nil {
			return p.Lineage.OwnFiles
		}
	}
	return nil
}

// CheckUndoes returns an error if a return to the own policies would leave the pushed ones as they are. That happens
// if a node has reloaded the edited file before it was pushed.
func (st *State) CheckUndoes(own []*policy.Policy, changes []overrides.Version) error {
	isUnchanged := func(p *policy.Policy) bool {
		return !slices.ContainsFunc(changes, func(v overrides.Version) bool { return v.Policy == p.Name })
	}
	own = slices.DeleteFunc(slices.Clone(own), isUnchanged)
	if len(own) == 0 || len(inspect.Differences(slices.DeleteFunc(slices.Clone(st.Policies), isUnchanged), own)) > 0 {
		return nil
	}
	files := firstDistinct(own, func(p *policy.Policy) string { return p.File })
	return fmt.Errorf("the pushed policy is also that in %s, so nothing would be undone", strings.Join(files, ", "))
}
