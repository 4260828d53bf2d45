package manage

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
)

// finishStartup is called after the initial sync, or its timeout. The records of a stale file are
// used only if the whole cluster was stopped, because then nobody can have removed one. Otherwise
// the peers have all that are still active.
func (s *Manager) finishStartup(began time.Time) {
	s.saving.Lock()
	old := s.stale
	s.stale = nil
	s.saving.Unlock()
	if len(old) > 0 && s.clusterKeptRunning(began) {
		s.log.Warn("stored overrides and blocks are older than 90 days", "file", s.path,
			"hint", "those of the other nodes are used instead")
	} else if len(old) > 0 {
		accepted, err := s.state.Merge(s.Now(), old)
		if err != nil {
			s.log.Error("cannot read some overrides and blocks", "file", s.path, "error", err)
		}
		s.applyAccepted(accepted, s.path)
	}
	s.synchronized.Store(true)
}

// clusterKeptRunning reports whether another member has run for much longer than this node.
func (s *Manager) clusterKeptRunning(began time.Time) bool {
	v := s.view()
	return slices.ContainsFunc(v.Members, func(m members.Member) bool {
		return m.Name != v.Self && m.Live() && m.StartID < uint64(began.Add(-startedTogether).UnixNano())
	})
}

// SaveNow writes the file, even for an empty state, and waits for the disk. It requires Config.Data.
func (s *Manager) SaveNow() error {
	s.unsaved.Store(true)
	return s.save(time.Now(), false)
}

// Flush is SaveNow for a started manager. It gives up on a disk that hangs.
func (s *Manager) Flush() error {
	s.unsaved.Store(true)
	return s.saver.Flush(saver.HangsAfter)
}

// flushTimeout is how long a command waits for the disk.
const flushTimeout = time.Second

// secure saves a change before it is acknowledged. If it cannot, it returns a note for the operator.
func (s *Manager) secure() (caveat string) {
	if s.saver == nil {
		return "this change ends when the node restarts, because it keeps its state only in memory and no other member has the change"
	}
	if err := s.saver.Flush(flushTimeout); err != nil {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		return "this change ends if the node restarts before it can save it: " + cause
	}
	return ""
}

// MergeFile adds the records that another node has stored.
func (s *Manager) MergeFile(path string) error {
	other, err := s.state.ReadFile(path, s.Now())
	if err != nil {
		return err
	}
	accepted, err := s.state.Merge(s.Now(), replica.Raws(other.Entries()))
	s.activate(accepted, path)
	return err
}

// HasChanges is replica.Store.HasChanges.
func (s *Manager) HasChanges() bool { return s.state.HasChanges(s.Now()) }

// save writes the state to disk if it has changed, or if the file is gone or due for a rewrite.
func (s *Manager) save(now time.Time, last bool) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	if len(s.stale) > 0 {
		return nil // the file may still be needed
	}
	changed := s.unsaved.Swap(false)
	isOld := !s.saved.IsZero() && now.Sub(s.saved) >= rewriteInterval
	_, err := os.Stat(s.path)
	wasDeleted := !s.saved.IsZero() && errors.Is(err, fs.ErrNotExist)
	rewritten := true
	switch {
	case isOld, wasDeleted, last && changed:
		err = s.state.Save(s.path, now)
	case changed:
		rewritten, err = s.state.SaveChanges(s.path, now)
	default:
		return nil
	}
	if err != nil {
		s.unsaved.Store(true)
		return err
	}
	if rewritten {
		s.saved = now
	}
	return nil
}

// renewFile schedules a save, which updates the file's date. Call it once the state is known to
// equal the cluster's.
func (s *Manager) renewFile() {
	s.saving.Lock()
	defer s.saving.Unlock()
	if !s.saved.IsZero() {
		s.unsaved.Store(true)
	}
}
