package pushes

import (
	"maps"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// This file turns a store's records into a Snapshot. They arrive in any order, so a head may lack its version, and a
// version its files.

// records are those of all kinds of this package.
type records struct {
	heads     map[string]*head // by policy
	versions  map[versionID]*replica.Entry
	files     map[string]*replica.Entry // by FileRef.Sum
	conflicts map[versionID]*replica.Entry
	combined  *replica.Entry // may be nil
	slots     []*replica.Entry
}

func sortRecords(entries []*replica.Entry) *records {
	r := &records{heads: map[string]*head{}, versions: map[versionID]*replica.Entry{}, files: map[string]*replica.Entry{}, conflicts: map[versionID]*replica.Entry{}}
	for _, e := range entries {
		switch v := e.Value.(type) {
		case *head:
			if v.To != nil {
				r.heads[v.Policy] = v
			}
		case *versionRecord:
			r.versions[v.Version.id()] = e
		case *storedFile:
			r.files[v.Key] = e
		case *conflict:
			r.conflicts[versionID{v.Policy, v.Of}] = e
		case *combined:
			r.combined = e
		case *slot:
			r.slots = append(r.slots, e)
		}
	}
	return r
}

func (r *records) snapshot(hashKeyName string) *Snapshot {
	earlier := readCombined(r.combined, r.slots)
	s := &Snapshot{
		LastPush: earlier.lastPush, contents: earlier.contents, conflicts: earlier.conflicts,
		isCombined: map[versionID]bool{}, hashKeyName: hashKeyName,
	}
	for sum, e := range r.files {
		s.contents[sum] = e.Value.(*storedFile).content
	}
	for id, e := range r.conflicts {
		s.conflicts[id] = e.Value.(*conflict)
	}
	for id, v := range earlier.versions {
		if r.versions[id] == nil {
			s.History, s.isCombined[id] = append(s.History, v), true
		}
	}
	for _, e := range r.versions {
		s.History = append(s.History, &e.Value.(*versionRecord).Version)
	}
	slices.SortFunc(s.History, laterFirst)
	for i, v := range s.History {
		if c := s.conflicts[v.id()]; c != nil && c.Push != v.Push {
			s.History[i] = new(*v)
			s.History[i].Push = c.Push
		}
		s.LastPush = max(s.LastPush, s.History[i].Push)
	}
	r.resolveHeads(s, &earlier)
	return s
}

// resolveHeads sets s.Heads. A part of the combined record is later than a head only if the cluster has gone back to
// the release that writes it.
func (r *records) resolveHeads(s *Snapshot, earlier *combinedHistory) {
	steps, incomplete := maps.Clone(earlier.heads), map[string]bool{}
	s.Whole = earlier.whole
	for policy, h := range r.heads {
		s.LastPush = max(s.LastPush, h.LastPush)
		if s.Whole != nil && h.Stamp > s.Whole.Step.Stamp {
			s.Whole = nil
		}
		if part, isPart := steps[policy]; isPart && part.Stamp > h.Stamp {
			continue
		}
		steps[policy] = h.To.Step
		if v := s.find(policy, h.To.Step); v == nil || !s.HasFiles(v) {
			incomplete[policy] = true
			if h.To.State == Pushed {
				s.Awaited = append(s.Awaited, h.To.Push)
			}
		}
	}
	slices.Sort(s.Awaited)
	s.Awaited = slices.Compact(s.Awaited)
	for _, policy := range slices.Sorted(maps.Keys(steps)) {
		v := s.find(policy, steps[policy])
		if incomplete[policy] || s.awaitsHeirs(v, steps, incomplete) {
			v = s.completeBefore(policy, steps[policy])
		}
		if v != nil {
			s.Versions = append(s.Versions, v)
		}
	}
}

// awaitsHeirs reports whether a version is the old name of a rename, whose new name has not arrived yet. A proxy would
// have no policy in between.
func (s *Snapshot) awaitsHeirs(v *Version, heads map[string]Step, incomplete map[string]bool) bool {
	if v.State != Removed || v.Origin != v.Step || s.isCombined[v.id()] {
		return false
	}
	return slices.ContainsFunc(v.Heirs, func(heir string) bool {
		step, hasHead := heads[heir]
		hasArrived := hasHead && (step.Compare(v.Step) >= 0 || s.find(heir, v.Step) != nil)
		return !hasArrived || (incomplete[heir] && step == v.Step)
	})
}

// completeBefore returns the latest version of a policy before a step that has all its files, or nil.
func (s *Snapshot) completeBefore(policy string, step Step) *Version {
	for _, v := range s.History {
		if v.Policy == policy && v.Step.Compare(step) < 0 && s.HasFiles(v) {
			return v
		}
	}
	return nil
}
