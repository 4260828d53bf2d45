package pushes

import (
	"math"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Each policy keeps its latest versions, and the files of those that fit. That follows from the records alone, so all
// members prune the same ones without tombstones, and one team's pushes never displace another's versions.

const (
	// MaxPastPushes is how many earlier versions of a policy are kept.
	MaxPastPushes = 10
	// maxHistoryBytes bounds their compressed files. The policies divide it equally, but none gets more than maxCompressed.
	maxHistoryBytes = 2 * maxCompressed
	// historyShare says that those files take at most 1/8 of the free memory budget.
	historyShare = 8
)

// A retention says what stays.
type retention struct {
	versions map[versionID]bool // true if its files stay too
	files    map[string]bool    // by FileRef.Sum
}

// keep retains a version, and its files if they fit. It returns the room that they take.
func (k *retention) keep(v *Version, room int) (taken int) {
	for _, f := range v.Files {
		if !k.files[f.Sum] {
			taken += f.Compressed
		}
	}
	k.versions[v.id()] = taken <= room
	if taken > room {
		return 0
	}
	for _, f := range v.Files {
		k.files[f.Sum] = true
	}
	return taken
}

func (r *records) retain(s *Snapshot) *retention {
	k := &retention{versions: map[versionID]bool{}, files: map[string]bool{}}
	present := slices.Clone(s.Versions)
	for policy, h := range r.heads {
		if v := s.find(policy, h.To.Step); v != nil { // it may still await its files
			present = append(present, v)
		}
	}
	for _, v := range present {
		k.keep(v, math.MaxInt)
	}
	// Policies that are not pushed any more get one share together.
	const ended = ""
	shareOf := func(v *Version) string {
		if s.Of(v.Policy).State == Pushed {
			return v.Policy
		}
		return ended
	}
	rooms, hasFiles := map[string]int{}, map[string]bool{}
	for _, v := range slices.Backward(s.History) {
		if r.versions[v.id()] != nil { // the latest one counts
			rooms[shareOf(v)] = v.HistoryRoom
		}
		if v.State == Pushed {
			hasFiles[shareOf(v)] = true
		}
	}
	left := map[string]int{}
	for share := range hasFiles {
		room, isStated := rooms[share]
		if !isStated {
			room = maxHistoryBytes
		}
		left[share] = min(room/len(hasFiles), maxCompressed)
		if len(s.Awaited) > 0 { // the shares follow from heads that this member does not apply yet
			left[share] = math.MaxInt
		}
	}
	past := map[string]int{}
	for _, v := range s.History {
		if _, isPresent := k.versions[v.id()]; !isPresent && past[v.Policy] < MaxPastPushes {
			past[v.Policy]++
			left[shareOf(v)] -= k.keep(v, left[shareOf(v)])
		}
	}
	return k
}

// obsolete returns the records that no member needs.
func (r *records) obsolete(s *Snapshot) (list []*replica.Entry) {
	k := r.retain(s)
	for id, e := range r.versions {
		if _, isKept := k.versions[id]; !isKept {
			list = append(list, e)
		}
	}
	for id, e := range r.conflicts {
		if _, isKept := k.versions[id]; !isKept {
			list = append(list, e)
		}
	}
	for sum, e := range r.files {
		if !k.files[sum] {
			list = append(list, e)
		}
	}
	// Members of the last release keep their records, and apply them after a rollback. So those go only once this
	// release has replaced all their policies.
	areObsolete := func(versions []*Version) bool {
		isNeeded := func(v *Version) bool {
			head := s.Of(v.Policy)
			return k.versions[v.id()] || head.Step == (Step{}) || s.isCombined[head.id()]
		}
		return len(versions) > 0 && !slices.ContainsFunc(versions, isNeeded)
	}
	if r.combined != nil && areObsolete(r.combined.Value.(*combined).versions) {
		list = append(list, r.combined)
	}
	for _, e := range r.slots {
		if areObsolete(e.Value.(*slot).versions) {
			list = append(list, e)
		}
	}
	return list
}
