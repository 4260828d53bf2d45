package policyset

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file reports an edit of the local files that has no effect, because a push replaces them. A
// reload alone is no sign of an edit, since SIGHUP also renews certificates and reopens logs.

// noteIgnoredEdits must follow each change of the local files or of the pushes. before has the files that were loaded
// until now. The caller holds s.mu.
func (s *Set) noteIgnoredEdits(before map[string]ownFiles) {
	versions := s.pushes.Versions
	if s.pushes.Whole != nil {
		versions = []*pushes.Version{s.pushes.Whole}
	}
	var ignored []*pushes.Version
	for _, v := range versions {
		wasIgnored := slices.ContainsFunc(s.ignoredBy(), func(p *pushes.Version) bool { return p.Policy == v.Policy && p.Step == v.Step })
		wasReloaded := wasIgnored || before[v.Policy].sum != s.ownFiles[v.Policy].sum
		if v.FollowsOwnFiles() || !s.isEditedSince(v, wasReloaded) {
			continue
		}
		ignored = append(ignored, v)
		s.log.Warn("the changed policy files are not active, because pushed policies replace them", "push", v.Push, "hint", ignoredEditHint(v))
	}
	s.ignored.Store(&ignored)
}

func (s *Set) ignoredBy() []*pushes.Version {
	return *cmp.Or(s.ignored.Load(), new([]*pushes.Version))
}

// isEditedSince asks the push which files it has replaced, because a deploy brings new ones by a restart. wasReloaded
// says that a reload has changed the files under this push.
func (s *Set) isEditedSince(push *pushes.Version, wasReloaded bool) bool {
	own := s.ownFiles[push.Policy]
	if len(own.sums) == 0 {
		return false
	}
	files, _ := s.pushes.FilesOf(push) // apply reports the error
	switch {
	case own.sum == sumOf(files.Decoded()):
		return false
	case push.SeenFiles != nil && push.Region == s.Region:
		return !slices.Contains(push.SeenFiles, own.sum)
	case wasReloaded:
		return true
	case s.Region != "": // the push may be from a region with other files
		return false
	}
	// A push that was stored without SeenFiles knows only the files of one node. Its tables differ from theirs by the hashed secrets.
	pushed, _ := policy.SplitFiles(files.Decoded())
	for name, sum := range sumsOf(pushed) {
		loaded, replaced := own.sums[name], push.OwnFiles[name]
		if loaded != "" && replaced != "" && loaded != replaced && loaded != sum {
			return true
		}
	}
	return false
}

func ignoredEditHint(p *pushes.Version) string {
	return strings.TrimSpace("push the files with stint policy push FILE, or return to them with stint policy push --own-files " + p.Policy)
}

// IgnoredEdit returns a warning if local files were changed under a push or a removal, and otherwise "".
func (s *Set) IgnoredEdit() string {
	var texts []string
	for _, p := range s.ignoredBy() {
		why := fmt.Sprintf("push %d replaces them", p.Push)
		if p.State == pushes.Removed {
			why = "the policy " + p.Policy + " is removed"
		}
		texts = append(texts, fmt.Sprintf("This node's policy files have changed, but %s. To apply the change, %s.", why, ignoredEditHint(p)))
	}
	return strings.Join(texts, " ")
}
