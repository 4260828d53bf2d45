package manage

import (
	"context"
	"fmt"
	"weak"

	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file keeps the changes that a merge of two sides has overruled, and applies them again.

// KeepUnopposed takes from a file that was set aside all that overrules nothing. Call it after the initial sync.
// It returns the file's rules, which it does not take.
func (s *Manager) KeepUnopposed(path string) ([]replica.Rule, error) {
	aside, err := s.mergeUnopposed(path)
	if err != nil {
		return nil, err
	}
	return aside.Rules(s.Now()), s.SaveNow()
}

func (s *Manager) mergeUnopposed(path string) (aside *state.State, err error) {
	if aside, err = s.state.ReadFile(path, s.Now()); err != nil {
		return nil, err
	}
	accepted, err := s.state.MergeUnopposed(aside.Store, s.Now())
	s.activate(accepted, path)
	return aside, err
}

// ApplyFile applies all of a file that was set aside. Its pushed policies and its other rules count as made now.
func (s *Manager) ApplyFile(ctx context.Context, path string) error {
	aside, err := s.mergeUnopposed(path)
	if err != nil {
		return err
	}
	if err := s.pushAgain(ctx, aside.Pushes.Snapshot()); err != nil {
		return fmt.Errorf("pushed policies: %w", err)
	}
	for _, r := range aside.Rules(s.Now()) {
		if override, is := r.(*overrides.Record); is {
			_, err = s.Put(*override)
		} else if !pushes.IsPush(r) {
			_, err = s.Write(r)
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", r.Meta().Kind, r.Meta().Key, err)
		}
	}
	return nil
}

func (s *Manager) pushAgain(ctx context.Context, aside *pushes.Snapshot) error {
	if len(aside.Awaited) > 0 {
		return fmt.Errorf("the files of push %d are missing: push them again", aside.Awaited[0])
	}
	policies, err := aside.PushedFiles()
	if err != nil || len(policies) == 0 {
		return err
	}
	d := s.Draft(ctx)
	d.Author, d.Reason, d.AcceptShrink = aside.Last().Author, aside.Last().Reason, true
	d.Push(policies...)
	if _, err := s.PreparePush(ctx, d, func([]*policy.Policy) {}); err != nil {
		return err
	}
	_, err = s.Push(d)
	return err
}

// notePushConflicts records the pushes that another has replaced without knowing them. Call it only while the state
// equals those of the peers.
func (s *Manager) notePushConflicts() {
	snapshot := s.Pushes()
	if s.searchedForConflicts.Value() == snapshot {
		return
	}
	s.searchedForConflicts = weak.Make(snapshot)
	for _, c := range snapshot.NewConflicts() {
		if _, err := s.Write(c); err != nil {
			s.log.Error("cannot note an overruled push", "policy", c.Meta().Policy, "error", err)
		}
	}
}

// logOverruled logs each rule that has lost in a merge.
func (s *Manager) logOverruled() {
	overruled := s.state.Overruled()
	for _, r := range overruled[s.loggedOverruled:] {
		kind, args := s.logEntryOf(r)
		s.log.Warn("overruled a change that was made outside this cluster", append([]any{"kind", kind}, args...)...)
	}
	s.loggedOverruled = len(overruled)
}
