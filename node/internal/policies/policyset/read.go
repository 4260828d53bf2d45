package policyset

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file reads policies within the node's memory budget. Set.mu is locked meanwhile, so only one
// new version is in memory beside the active one.

// A Budget limits the memory of policies.
type Budget interface {
	// LoadCapacity returns how many bytes loading may allocate temporarily.
	LoadCapacity() int64
	// Admit returns an error if this many additional bytes do not fit.
	Admit(bytes int64) error
	// CountRefusal records that reading needed more than LoadCapacity.
	CountRefusal()
}

// SetBudget limits all policies that are read from now on.
func (s *Set) SetBudget(b Budget) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget = b
}

// Bytes estimates the memory of the local and the pushed policies.
func (s *Set) Bytes() int64 { return s.ownBytes.Load() + s.pushedBytes.Load() }

func bytesOf(policies []*policy.Policy) (bytes int64) {
	for _, p := range policies {
		bytes += p.Bytes()
	}
	return bytes
}

func (s *Set) admit(bytes int64) error {
	if s.budget == nil {
		return nil
	}
	return s.budget.Admit(bytes)
}

// recordBytes estimates the memory of a version's files, which a node has both as text and encoded.
func recordBytes(size int) int64 { return 2 * int64(size) }

// loader returns a loader that leaves reserved bytes of the budget unused.
func (s *Set) loader(reserved int64) *policy.Loader {
	if s.budget == nil {
		return &policy.Loader{}
	}
	return &policy.Loader{MaxBytes: max(s.budget.LoadCapacity()-reserved, 1), Refused: s.budget.CountRefusal}
}

// reloader is loader for files that may not have changed since they were loaded. The caller holds s.mu.
func (s *Set) reloader(reserved int64) *policy.Loader {
	l := s.loader(reserved)
	l.Earlier = policy.TablesOf(slices.Concat(s.own, s.All())...)
	return l
}

// read parses local or pushed files, and connects the policies to this node's overrides and blocks.
func (s *Set) read(l *policy.Loader, files []yamlfile.File) ([]*policy.Policy, yamlfile.Problems) {
	policies, problems := l.ParseAll(time.Now(), files)
	for _, p := range policies {
		p.SetHashKey(s.hashKey)
		p.SetOverrides(s.override)
		if s.operator != nil {
			p.SetBlocks(s.operator)
			p.SetShadows(s.operator.InShadow)
		}
	}
	return policies, problems
}

// readPushed is read for pushed files.
func (s *Set) readPushed(files pushes.Files, reserved int64) ([]*policy.Policy, error) {
	policies, problems := s.read(s.reloader(reserved), files.Decoded())
	if problems.Err() {
		return nil, &PolicyError{problems.Of(yamlfile.Error)}
	}
	for _, p := range policies {
		p.SetDirectory(s.Directory())
	}
	return policies, nil
}
