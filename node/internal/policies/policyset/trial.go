package policyset

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/overrides"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file tests whether the node can apply a push. It reads only the policies that the push brings, so a fault of
// another team's policy cannot reject it.

// Try returns an error if this node could not apply a push.
func (s *Set) Try(t *overrides.Trial) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	files, isWhole := t.ChangedFiles(), len(t.Changed) == 0
	policies, err := s.readPushed(files, recordBytes(files))
	if err != nil {
		return err
	}
	if lost := without(s.All(), named(s.All(), namesOf(policies)...)); isWhole && len(lost) > 0 {
		return fmt.Errorf("a node of release 0.11.0 has taken the push, which would end the policy %s: "+
			"push that too, or send the push to an upgraded node", strings.Join(namesOf(lost), " and "))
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
func (s *Set) admitPush(policies []*policy.Policy, files overrides.Files, ended []string) error {
	growth := bytesOf(policies) + recordBytes(files)
	for name, old := range s.active.Load().pushed {
		if len(named(policies, name)) > 0 || slices.Contains(ended, name) {
			growth -= old.policy.Bytes() + recordBytes(old.version.Files)
		}
	}
	return s.admit(growth)
}

// Prepare is Try at the node that takes a push, and completes its draft. It replaces the secrets in the tables of new
// files with hashes, and inClear names the columns where that is not possible. Unless the draft accepts it, Prepare
// also refuses a table that has lost many of its rows. It calls review with all policies that would be active.
func (s *Set) Prepare(d *overrides.Draft, forOlderNodes bool, review func([]*policy.Policy)) (inClear []string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ended []string
	for _, v := range d.Changes {
		if v.Files == nil {
			ended = append(ended, v.Policy)
		}
	}
	var policies []*policy.Policy
	if restored := overrides.Flatten(d.Changes); restored != nil {
		policies, err = s.readPushed(restored, recordBytes(restored))
	} else if d.Files != nil {
		policies, inClear, err = s.hashSecrets(d, forOlderNodes)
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
	d.Complete()
	s.noteReplacedFiles(d)
	pushed := maps.Clone(s.active.Load().pushed)
	maps.DeleteFunc(pushed, func(name string, _ pushedPolicy) bool { return slices.Contains(ended, name) })
	for _, p := range policies {
		pushed[p.Name] = pushedPolicy{policy: p}
	}
	review(s.combine(&d.After, pushed).all)
	if len(policies) == 0 {
		return nil, nil
	}
	return inClear, s.admitPush(policies, overrides.Flatten(d.Changes), ended)
}

// hashSecrets turns the files of a draft into changes. A table that two policies share has the secrets of both hashed.
func (s *Set) hashSecrets(d *overrides.Draft, forOlderNodes bool) (policies []*policy.Policy, inClear []string, err error) {
	loader := s.loader(recordBytes(d.Files))
	loader.ForOlderNodes = forOlderNodes
	result, problems := loader.HashSecrets(time.Now(), d.Files.Decoded(), s.hashKey)
	if problems.Err() {
		return nil, nil, &PolicyError{problems.Of(yamlfile.Error)}
	}
	var hashed overrides.Files
	for _, f := range result.Files {
		hashed = append(hashed, overrides.File{Name: f.Name, Text: f.Src})
	}
	d.Changes = append(d.Changes, overrides.Split(hashed)...)
	return result.Policies, result.InClear, nil
}

// noteReplacedFiles records in each change which own files it replaces. The caller holds s.mu.
func (s *Set) noteReplacedFiles(d *overrides.Draft) {
	for _, v := range d.Changes {
		if v.FollowsOwnFiles() {
			continue
		}
		sent := v.Files
		if d.Files != nil {
			sent = slices.DeleteFunc(slices.Clone(d.Files), func(f overrides.File) bool { return !slices.Contains(v.Names, f.Name) })
		}
		v.Lineage.SeenFiles, v.Lineage.Region = d.SeenFiles(v.Policy), s.Region
		if !v.Removed {
			v.Lineage.SeenFiles = append(v.Lineage.SeenFiles, sumOf(sent.Decoded()))
		}
		if was := d.Before.Of(v.Policy); was.FollowsOwnFiles() {
			v.Lineage.OwnFiles = s.replacedBy(v.Policy, sent)
		}
	}
}
