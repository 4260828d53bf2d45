package policyset

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A rollback can return to the nodes' own files, of which the history has no copy. This file tells whether they are
// still those from before the push.

// ownFiles identifies local files as they were last loaded.
type ownFiles struct {
	sum  string // see sumOf
	sums pushes.FileSums
}

// filesOf returns the file of a policy among others, and its tables.
func filesOf(p *policy.Policy, files []yamlfile.File) []yamlfile.File {
	i := slices.IndexFunc(files, func(f yamlfile.File) bool { return f.Name == p.File })
	if i < 0 {
		return nil
	}
	_, tables := policy.SplitFiles(files)
	_, tables = policy.SplitFiles(append(tables, files[i]))
	return append([]yamlfile.File{files[i]}, tables...)
}

// setOwn records valid local files with their policies. The caller holds s.mu.
func (s *Set) setOwn(loaded *loadedFiles) {
	before, policies, files := s.ownFiles, loaded.policies, loaded.files
	s.ownFiles, s.known = map[string]ownFiles{"": identify(files, loaded.sumOf)}, loaded.known
	n := &pushes.Node{Own: namesOf(policies), Sums: map[string]string{"": s.ownFiles[""].sum}, Told: s.told, IsProxy: s.isProxy}
	for _, p := range policies {
		s.ownFiles[p.Name] = identify(filesOf(p, files), loaded.sumOf)
		n.Sums[p.Name] = s.ownFiles[p.Name].sum
	}
	s.own = policies
	s.local.Store(&policies)
	s.node.Store(n)
	s.ownBytes.Store(bytesOf(policies))
	s.noteIgnoredEdits(before)
}

// Node returns what the node's settings say about its policies. The caller must not modify it.
func (s *Set) Node() *pushes.Node { return s.node.Load() }

// replacedBy identifies the local files of a policy that a push replaces. It leaves out a table that the push does
// not change, because a job may update that one meanwhile. The caller holds s.mu.
func (s *Set) replacedBy(name string, pushed pushes.Files) pushes.FileSums {
	_, pushedTables := policy.SplitFiles(pushed.Decoded())
	same := sumsOf(pushedTables)
	sums := maps.Clone(s.ownFiles[name].sums)
	maps.DeleteFunc(sums, func(name, sum string) bool { return same[name] == sum })
	return sums
}

// CheckOwnFiles returns an error unless the local files of a policy are the wanted ones, both on disk and as they were
// last loaded. If want lacks the policy's file, those two must agree.
func (s *Set) CheckOwnFiles(name string, want pushes.FileSums) error {
	s.mu.Lock()
	own, loaded := s.own, s.ownFiles[name].sums
	s.mu.Unlock()
	isOther := func(file string) bool {
		return !slices.ContainsFunc(own, func(p *policy.Policy) bool { return p.Name == name && p.File == file })
	}
	paths := slices.DeleteFunc(slices.Clone(s.paths), isOther)
	inline := slices.DeleteFunc(slices.Clone(s.inline), func(f yamlfile.File) bool { return isOther(f.Name) })
	files, unread := policy.ReadFiles(paths...)
	if len(unread) > 0 {
		return fmt.Errorf("%s cannot be read", unread[0].File)
	}
	files = append(files, inline...)
	onDisk := sumsOf(files)
	_, ownTables := policy.SplitFiles(files)
	for _, f := range files {
		name := filepath.Base(f.Name)
		isTable := slices.ContainsFunc(ownTables, func(t yamlfile.File) bool { return t.Name == f.Name })
		switch wanted := cmp.Or(want[name], loaded[name]); {
		case isTable && want[name] == "":
		case onDisk[name] != wanted:
			return fmt.Errorf("%s is not the version that was active before the push", f.Name)
		case loaded[name] != wanted:
			return fmt.Errorf("%s is restored, but the node has not reloaded it", f.Name)
		}
	}
	return nil
}
