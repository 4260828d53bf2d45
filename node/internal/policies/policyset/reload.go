package policyset

import (
	"bytes"
	"context"
	"slices"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file loads the node's own files, at its start and for a reload.

// loadedFiles is the result of reading the local files. With an error, it has only problems.
type loadedFiles struct {
	policies []*policy.Policy
	problems yamlfile.Problems
	files    []yamlfile.File
	sums     []fileSum // one for each file
	known    knownSums
}

// load reads the local files. own has the tables of the last load, and earlier the sums of its files. It needs no
// lock, and changes nothing.
func (s *Set) load(l *policy.Loader, own []*table.Table, earlier knownSums) loadedFiles {
	files, unread := policy.ReadChangedFiles(own, s.paths...)
	files = append(files, s.inline...)
	policies, problems := s.read(l, files)
	problems = append(unread, problems...)
	if problems.Err() && slices.ContainsFunc(files, func(f yamlfile.File) bool { return f.Unchanged != 0 }) {
		return s.load(l, nil, earlier) // the policy may read the table in another way now
	}
	if problems.Err() {
		return loadedFiles{problems: problems}
	}
	sums, known := earlier.of(files)
	return loadedFiles{policies, problems, files, sums, known}
}

// sumOf returns the sum of one of the files. An inline file may have the name of another.
func (l *loadedFiles) sumOf(file yamlfile.File) fileSum {
	isSame := func(f yamlfile.File) bool { return f.Name == file.Name && bytes.Equal(f.Src, file.Src) }
	return l.sums[slices.IndexFunc(l.files, isSame)]
}

func (s *Set) logWarnings(problems yamlfile.Problems) {
	for _, p := range problems.Of(yamlfile.Warning) {
		s.log.Warn("policy", "file", p.File, "line", p.Line, "warning", p.Message, "hint", p.Hint)
	}
}

// Reload reads the local files again. If they are invalid, it logs every error and keeps the active
// policies. Pushed policies also stay active. If ctx ends first, it returns at once and changes nothing.
func (s *Set) Reload(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reload(ctx, nil)
}

// reload is Reload, with the shrinks that an operator has accepted. The caller holds s.mu.
func (s *Set) reload(ctx context.Context, accepted []shrink) {
	// A large table takes seconds, and a disk may never respond.
	done := make(chan loadedFiles, 1)
	loader, own, known := s.reloader(0), policy.TablesOf(s.own...), s.known
	go func() { done <- s.load(loader, own, known) }()
	var loaded loadedFiles
	select {
	case loaded = <-done:
	case <-ctx.Done():
		return
	}
	problems := loaded.problems
	s.logWarnings(problems)
	if !problems.Err() {
		problems = append(problems, s.refuseShrinks(loaded.policies, accepted)...)
	}
	if !problems.Err() {
		if err := s.prepareOwn(ctx, loaded.policies); err != nil {
			problems = append(problems, yamlfile.Problem{File: loaded.files[0].Name, Message: err.Error()})
		}
	}
	if !problems.Err() {
		s.loadKeys(ctx, loaded.policies, false)
	}
	if ctx.Err() != nil {
		return
	}
	s.failed.Store(problems.Err())
	for _, p := range problems.Of(yamlfile.Error) {
		s.log.Error("policy reload failed, keeping the active policies",
			"file", p.File, "line", p.Line, "column", p.Col, "error", p.Message, "hint", p.Hint)
	}
	if !problems.Err() {
		s.setOwn(&loaded)
	}
	if s.pushes.Versions != nil || !problems.Err() {
		s.apply(true) // the reason why a push could not be loaded may be gone
	}
}

// prepareOwn returns an error if reloaded policies do not fit, or if those that no push replaces cannot become
// active. The caller holds s.mu.
func (s *Set) prepareOwn(ctx context.Context, policies []*policy.Policy) error {
	if err := s.admit(bytesOf(policies) - bytesOf(s.own)); err != nil {
		return err
	}
	unpushed := slices.DeleteFunc(slices.Clone(policies), func(p *policy.Policy) bool { return !s.pushes.FollowsOwnFiles(p.Name) })
	_, pushed := s.active.Load().bySource()
	if err := checkDomains(unpushed, pushed); err != nil {
		return err
	}
	return s.prepareTables(ctx, unpushed, false, reloadTableTimeout)
}
