package pushes

import (
	"cmp"
	"maps"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// This file joins the combined record and its slots (combined.go) into one history. It adds what versions state and
// those records do not: origins, renames and the first push.

// A combinedHistory has copies of the records' versions.
type combinedHistory struct {
	versions  map[versionID]*Version
	heads     map[string]Step // by policy
	whole     *Version        // see Heads.Whole
	lastPush  int64
	contents  map[string]*content
	conflicts map[versionID]*conflict
}

// readCombined takes a record, which may be nil, and its slots.
func readCombined(record *replica.Entry, slots []*replica.Entry) combinedHistory {
	h := combinedHistory{
		versions: map[versionID]*Version{}, heads: map[string]Step{}, contents: map[string]*content{}, conflicts: map[versionID]*conflict{},
	}
	var wholes []*Version
	// Two slots can have the same version. The later one takes its place, in any order of arrival.
	slices.SortFunc(slots, func(a, b *replica.Entry) int {
		return cmp.Or(cmp.Compare(a.Stamp, b.Stamp), cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Key, b.Key))
	})
	for _, e := range slots {
		s := e.Value.(*slot)
		wholes = h.add(&s.decoded, wholes)
		h.lastPush = max(h.lastPush, s.LastPush)
		for _, v := range s.versions {
			if s.overruledBy != 0 {
				h.conflicts[v.id()] = &conflict{Stamp: s.Stamp, Push: v.Push, OverruledBy: &Step{Stamp: s.overruledBy}}
			}
		}
	}
	if record == nil {
		h.completeWholes(wholes)
		return h
	}
	c := record.Value.(*combined)
	for _, v := range c.versions {
		delete(h.versions, v.id())
	}
	h.completeWholes(h.add(&c.decoded, wholes))
	h.lastPush = max(h.lastPush, c.Push)
	h.findOrigins()
	h.findRenames()
	if c.Catalog != nil {
		h.setHeads(c)
	} else {
		h.setHeadsOfWhole(c)
	}
	return h
}

// add takes the versions of a record, and appends its whole push. A version that has its files stays.
func (h *combinedHistory) add(d *decoded, wholes []*Version) []*Version {
	lacksFile := func(f FileRef) bool { return h.contents[f.Sum] == nil }
	maps.Copy(h.contents, d.contents)
	for _, v := range d.versions {
		if h.versions[v.id()] == nil || !slices.ContainsFunc(v.Files, lacksFile) {
			h.versions[v.id()] = new(*v)
		}
	}
	if d.whole == nil {
		return wholes
	}
	return append(wholes, d.whole)
}

// at returns the versions of a step, sorted by policy.
func (h *combinedHistory) at(step Step) (list []*Version) {
	for id, v := range h.versions {
		if id.step == step {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, laterFirst)
	return list
}

// completeWholes adds a version for each policy that a whole step has ended, or that a rollback can lead to it.
func (h *combinedHistory) completeWholes(wholes []*Version) {
	slices.SortFunc(wholes, func(a, b *Version) int { return a.Step.Compare(b.Step) })
	addLacking := func(whole *Version, policy string, hidesFiles bool) {
		v := &Version{
			Policy: policy, Step: whole.Step, Origin: whole.Step, Parent: whole.Parent, Restores: whole.Restores,
			Author: whole.Author, Reason: whole.Reason,
		}
		if whole.State == Pushed {
			v.State, v.HidesFiles = Removed, hidesFiles
		}
		if h.versions[v.id()] == nil && policy != "" {
			h.versions[v.id()] = v
		}
	}
	for _, whole := range wholes {
		if whole.Parent != nil {
			for _, v := range h.at(*whole.Parent) {
				if v.State == Pushed {
					addLacking(whole, v.Policy, false)
				}
			}
		}
	}
	for _, whole := range wholes {
		for _, v := range slices.Collect(maps.Values(h.versions)) {
			if v.Parent != nil && *v.Parent == whole.Step && v.State == Pushed {
				addLacking(whole, v.Policy, true)
			}
		}
	}
}

// findOrigins gives a rollback the origin of the version that it has restored, which has the same parent.
func (h *combinedHistory) findOrigins() {
	all := slices.SortedFunc(maps.Values(h.versions), laterFirst)
	for _, v := range all {
		isRestored := func(other *Version) bool {
			return other.Policy == v.Policy && other.Restores == nil && other.Parent != nil && *other.Parent == *v.Parent && other.Step.Compare(v.Step) < 0
		}
		if v.Restores == nil || v.Parent == nil {
			continue
		}
		if i := slices.IndexFunc(all, isRestored); i >= 0 {
			v.Origin, v.OwnFiles = all[i].Step, all[i].OwnFiles
		}
	}
}

// findRenames takes a removal for a rename if its step has pushed other policies.
func (h *combinedHistory) findRenames() {
	for _, v := range h.versions {
		if v.State != Removed {
			continue
		}
		for _, other := range h.at(v.Origin) {
			if other.State == Pushed {
				v.Heirs = append(v.Heirs, other.Policy)
			}
		}
	}
}

// leftOutOrigin is that of the removals which a whole push implies. It is no step's, because they outlast a rollback to
// another whole push.
func leftOutOrigin(whole Step) Step { return Step{Stamp: whole.Stamp, Node: 1} }

// firstSince is the Since of the default policies, which is before that of any other.
var firstSince = Step{Stamp: -1}

func (h *combinedHistory) setHeadsOfWhole(c *combined) {
	if !c.Removed {
		h.whole = c.whole
	}
	for _, v := range h.at(c.whole.Step) {
		h.heads[v.Policy] = v.Step
		if v.State == Pushed {
			v.Since = firstSince
		}
	}
}

func (h *combinedHistory) setHeads(c *combined) {
	var heads Heads
	for _, v := range c.versions {
		heads = heads.with(h.versions[v.id()])
		h.heads[v.Policy] = v.Step
	}
	defaults := among(c.Catalog.Defaults, heads.PushedPolicies())
	for _, v := range heads.Versions {
		switch {
		case slices.Contains(c.Catalog.Defaults, v.Policy):
			v.Since = firstSince
		case v.State == Pushed:
			v.Since = v.Step
		}
		if c.Catalog.Base != 0 && slices.Contains(defaults, v.Policy) {
			v.Heirs = without(defaults, []string{v.Policy})
		}
	}
	for i, p := range c.Catalog.Parts {
		v := h.versions[c.versions[i].id()]
		switch {
		case v.State != Removed:
			continue
		case p.Stamp == c.Catalog.Base:
			v.IsLeftOut, v.Origin, v.Heirs = true, leftOutOrigin(v.Step), defaults
		case p.Lineage != nil && p.Lineage.Defaults != nil:
			v.Since = firstSince
			// A policy that was a default beside it is no new name for it.
			v.Heirs = without(append(v.Heirs, without(c.Catalog.Defaults, v.Heirs)...), p.Lineage.Defaults)
		}
		isEnded := func(heir string) bool { return heads.Of(heir).State == OwnFiles }
		// Beside other default policies, its file would add limits that nobody has asked for.
		wasOnlyDefault := p.Lineage != nil && len(p.Lineage.Defaults) == 1
		isRename := len(v.Heirs) > 0
		v.Heirs = slices.DeleteFunc(slices.Clone(v.Heirs), isEnded)
		if isRename && wasOnlyDefault && len(v.Heirs) == 0 {
			v.State, v.Reach = OwnFiles, Reach{}
		}
	}
	for _, v := range heads.Versions {
		if v.Since == firstSince && len(defaults) == 0 {
			v.Bars = heads.sinceOfPushes()
		}
	}
	if c.Lineage != nil {
		for _, v := range heads.Versions {
			v.Unmatched = c.Lineage.Unmatched
		}
	}
}
