package policyset

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file tests whether the node can apply a push. It reads only the policies that the push brings, so a fault of
// another team's policy cannot reject it.

// Try returns an error if this node could not apply a push.
func (s *Set) Try(t *pushes.Preflight) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	files := t.ChangedFiles()
	policies, err := s.readPushed(files, recordBytes(files.Size()))
	if err != nil {
		return err
	}
	if err := s.check(policies, t.Ended); err != nil {
		return err
	}
	return s.admitPush(policies, files, t.Ended)
}

// check returns an error if pushed policies cannot work on this node. The caller holds s.mu.
func (s *Set) check(policies []*policy.Policy, ended []string) error {
	if err := checkDomains(policies, without(s.All(), named(s.All(), ended...))); err != nil {
		return err
	}
	if err := s.checkNamedFiles(policies); err != nil {
		return err
	}
	if err := s.tryKeys(policies); err != nil {
		return err
	}
	return s.prepareTables(context.Background(), policies, true, pushTableTimeout)
}

// checkDomains returns an error if a policy would take the Envoy domain of one that it does not replace.
func checkDomains(policies, active []*policy.Policy) error {
	for _, other := range without(active, named(active, namesOf(policies)...)) {
		for _, p := range policies {
			if p.Domain() == other.Domain() {
				return fmt.Errorf("policy %s: domain %s is already used by the policy %s", p.Name, yamlfile.Quote(p.Domain()), other.Name)
			}
		}
	}
	return nil
}

// admitPush returns an error if pushed policies do not fit in place of their active versions, and of the ended ones.
func (s *Set) admitPush(policies []*policy.Policy, files pushes.Files, ended []string) error {
	growth := bytesOf(policies) + recordBytes(files.Size())
	for name, old := range s.active.Load().pushed {
		if len(named(policies, name)) > 0 || slices.Contains(ended, name) {
			growth -= old.policy.Bytes() + recordBytes(old.version.Size())
		}
	}
	return s.admit(growth)
}

// Prepare is Try at the node that takes a push, and completes its draft. It replaces the secrets in the tables of new
// files with hashes, and inClear names the columns where that is not possible. Unless the draft accepts it, Prepare
// also refuses a table that has lost many of its rows. It calls review with all policies that would be active.
func (s *Set) Prepare(d *pushes.Draft, review func([]*policy.Policy)) (inClear []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := d.Named(pushes.OwnFiles, pushes.Removed)
	var policies []*policy.Policy
	switch {
	case d.Restores != nil:
		policies, err = s.readRestored(d)
	case d.Files != nil:
		policies, inClear, err = s.hashSecrets(d)
	default:
		policies, err = s.readChanges(d)
	}
	if err != nil {
		return nil, err
	}
	if both := named(policies, ended...); len(both) > 0 {
		return nil, fmt.Errorf("the push both has and removes the policy %s", both[0].Name)
	}
	if err := s.check(policies, ended); err != nil {
		return nil, err
	}
	if err := s.checkShrink(policies, ended); err != nil && !d.AcceptShrink {
		return nil, err
	}
	s.noteReplacedFiles(d)
	d.Complete()
	pushed := maps.Clone(s.active.Load().pushed)
	maps.DeleteFunc(pushed, func(name string, _ pushedPolicy) bool { return slices.Contains(ended, name) })
	for _, p := range policies {
		pushed[p.Name] = pushedPolicy{p, d.After.Of(p.Name)}
	}
	review(s.combine(&d.After, pushed).all)
	if len(policies) == 0 {
		return nil, nil
	}
	return inClear, s.admitPush(policies, d.ChangedFiles(), ended)
}

// readChanges loads the files that the changes of a draft have.
func (s *Set) readChanges(d *pushes.Draft) ([]*policy.Policy, error) {
	files := d.ChangedFiles()
	if files == nil {
		return nil, nil
	}
	return s.readPushed(files, recordBytes(files.Size()))
}

// hashSecrets turns the files of a draft into changes. A table that two policies share has the secrets of both hashed.
func (s *Set) hashSecrets(d *pushes.Draft) (policies []*policy.Policy, inClear []string, err error) {
	loader := s.loader(recordBytes(d.Files.Size()))
	result, problems := loader.HashSecrets(time.Now(), d.Files.Decoded(), s.hashKey)
	if problems.Err() {
		return nil, nil, &PolicyError{problems.Of(yamlfile.Error)}
	}
	var hashed pushes.Files
	for _, f := range result.Files {
		hashed = append(hashed, pushes.File{Name: f.Name, Text: f.Src})
	}
	d.Push(pushes.Split(hashed)...)
	return result.Policies, result.InClear, nil
}

// noteReplacedFiles records in each change which own files it replaces. The caller holds s.mu.
func (s *Set) noteReplacedFiles(d *pushes.Draft) {
	for _, c := range d.Changes {
		if c.State == pushes.OwnFiles {
			continue
		}
		sent := c.Files
		if d.Files != nil {
			sent = slices.DeleteFunc(slices.Clone(d.Files), func(f pushes.File) bool { return !slices.Contains(c.Files.Names(), f.Name) })
		}
		c.SeenFiles, c.Region = d.SeenFiles(c.Policy), s.Region
		if c.State == pushes.Pushed {
			c.SeenFiles = append(c.SeenFiles, sumOf(sent.Decoded()))
		}
		if d.Before.Of(c.Policy).FollowsOwnFiles() {
			c.OwnFiles = s.replacedBy(c.Policy, sent)
		}
	}
}
