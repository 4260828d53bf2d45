package pushes

import (
	"errors"
	"slices"
)

// A Snapshot has the heads and the history at one moment. It is immutable. The zero value is the time before the first push.
type Snapshot struct {
	Heads
	// History has all versions, including the heads, the latest first.
	History []*Version
	// LastPush is the highest number that a push has had.
	LastPush int64
	// Awaited has the numbers of the pushes that a head points to, although their files have not arrived. The
	// preceding versions apply meanwhile.
	Awaited []int64

	contents    map[string]*content // by FileRef.Sum
	conflicts   map[versionID]*conflict
	isCombined  map[versionID]bool // the versions that combined.go has read
	hashKeyName string
	activeBytes int64 // of the heads' files as text
}

type versionID struct {
	policy string
	step   Step
}

func (v *Version) id() versionID { return versionID{v.Policy, v.Step} }

// find returns a version, or nil if the history lacks it.
func (s *Snapshot) find(policy string, step Step) *Version {
	if i, found := slices.BinarySearchFunc(s.History, &Version{Policy: policy, Step: step}, laterFirst); found {
		return s.History[i]
	}
	return nil
}

// IsHead reports whether a version of the history is the present one of its policy.
func (s *Snapshot) IsHead(v *Version) bool { return slices.Contains(s.Versions, v) }

// HasSameHeads reports whether two snapshots differ only in their history.
func (s *Snapshot) HasSameHeads(other *Snapshot) bool {
	isSame := func(a, b *Version) bool { return a.id() == b.id() && a.State == b.State }
	return slices.EqualFunc(s.Versions, other.Versions, isSame) && (s.Whole == nil) == (other.Whole == nil) && slices.Equal(s.Awaited, other.Awaited)
}

// Last returns a head of the latest step. Before the first, it returns the zero Version.
func (s *Snapshot) Last() *Version {
	if len(s.Versions) == 0 {
		return new(Version)
	}
	return slices.MinFunc(s.Versions, laterFirst)
}

// HasFiles reports whether the history has all files of a version.
func (s *Snapshot) HasFiles(v *Version) bool {
	return !slices.ContainsFunc(v.Files, func(f FileRef) bool { return s.contents[f.Sum] == nil })
}

// FilesOf returns the files of a version. The caller must not modify their texts.
func (s *Snapshot) FilesOf(v *Version) (files Files, err error) {
	if !s.HasFiles(v) {
		return nil, errors.New("the history had no room for its files")
	}
	for _, f := range v.Files {
		text, err := s.contents[f.Sum].read()
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: f.Name, Text: text})
	}
	return files, nil
}

// PushedFiles returns the files of each head that is Pushed.
func (s *Snapshot) PushedFiles() (list []PolicyFiles, err error) {
	for _, v := range s.Versions {
		if v.State != Pushed {
			continue
		}
		files, err := s.FilesOf(v)
		if err != nil {
			return nil, err
		}
		list = append(list, PolicyFiles{v.Policy, files})
	}
	return list, nil
}

// HasHashes reports whether the files of a head have a hashed secret.
func (s *Snapshot) HasHashes() bool {
	return slices.ContainsFunc(s.Versions, func(v *Version) bool { return v.HasHashes })
}

// keepActiveTexts lets only the heads' files stay decompressed.
func (s *Snapshot) keepActiveTexts() {
	lengths := map[string]int{}
	for _, v := range s.Versions {
		for _, f := range v.Files {
			lengths[f.Sum] = f.Length
		}
	}
	for sum, c := range s.contents {
		length, isActive := lengths[sum]
		c.setActive(isActive)
		s.activeBytes += int64(length)
	}
}
