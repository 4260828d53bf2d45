package eventqueue

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// Saved is what a node keeps on disk, so that a cluster whose nodes all stop sends each notice once.
type Saved struct {
	Format  int     `json:"stint_notices"` // 1
	SavedMS int64   `json:"saved_ms"`
	Waiting []Event `json:"waiting"`
	Done    []Done  `json:"done"`
}

// Changes grows with each change of what Save returns.
func (m *Machine) Changes() uint64 { return m.changes }

// Save returns what the node is to know after a restart.
func (m *Machine) Save(now time.Time) Saved {
	// Until the restored notices are taken back, nobody knows whether the cluster went on without
	// them. So they keep their date.
	s := Saved{Format: 1, SavedMS: cmp.Or(m.restored.SavedMS, now.UnixMilli()), Waiting: slices.Clone(m.restored.Waiting)}
	for _, w := range m.waiting {
		s.Waiting = append(s.Waiting, w.Event)
	}
	for id, d := range m.done {
		s.Done = append(s.Done, Done{id, d.until})
	}
	return s
}

// Restore takes in what Save has returned before the node was stopped. It is called first.
func (m *Machine) Restore(now time.Time, s Saved) {
	for _, d := range s.Done {
		m.finish(now, d.ID, d.Until)
	}
	m.restored = s
	m.settleUntil = now.Add(restartTime)
}

// requeueRestored takes in the notices that were waiting when the node was stopped. If the cluster went on
// for long without this node, the others have delivered them, and may have forgotten that.
func (m *Machine) requeueRestored(now time.Time) {
	saved := time.UnixMilli(m.restored.SavedMS)
	older := func(o Member) bool { return o.StartID < uint64(saved.UnixNano()) }
	if now.Sub(saved) < replicaLifetime || !slices.ContainsFunc(m.ranking.members, older) {
		for _, n := range m.restored.Waiting {
			m.Add(now, n)
		}
	}
	m.restored = Saved{}
}

// Path returns the name of a node's file in a directory.
func Path(dir, node string) string { return filepath.Join(dir, node+".notices") }

// Write replaces the file.
func (s *Saved) Write(path string) error {
	return datafile.Replace(path, func(w io.Writer) error { return json.NewEncoder(w).Encode(s) })
}

// Read returns what Write has written. Without a file it returns a zero Saved.
func Read(path string) (s Saved, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return Saved{}, fmt.Errorf("read webhook events from %s: %w", path, err)
	}
	if s.Format != 1 {
		return Saved{}, fmt.Errorf("read webhook events from %s: unsupported format, written by another release", path)
	}
	return s, nil
}
