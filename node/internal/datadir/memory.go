package datadir

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// Memory keeps in the node's record what its next start cannot see in the files.
type Memory struct {
	node    Node
	past    Past
	own     fileSet
	unread  *Unread
	log     *slog.Logger
	missing string // see Missing

	mu    sync.Mutex // protects the rest
	next  record     // of this run
	saved record
}

// nameSeparator occurs in no node name.
const nameSeparator = " "

// hasContent reports whether a file exists and is not empty.
func (s fileSet) hasContent(kind datafile.Kind) bool {
	info, err := os.Stat(s.path(kind))
	return err == nil && info.Size() > 0
}

// lastRun returns the files of the node's last run, even if only their record is left. If the node has no record,
// that is one under a host name that may have been its own.
func (n Node) lastRun(own fileSet) fileSet {
	if own.hasRecord {
		return own
	}
	files, _ := os.ReadDir(own.dir) // the snapshot reports a directory that cannot be read
	var sets []fileSet
	for _, file := range files {
		if name, isRecord := strings.CutSuffix(file.Name(), datafile.Record.Suffix); isRecord {
			sets = append(sets, readSet(own.dir, name))
		}
	}
	for _, s := range sets {
		wasInherited := slices.ContainsFunc(sets, func(other fileSet) bool { return other.record.Predecessor.Name == s.name })
		if !s.isRunning && !wasInherited && n.mayHaveWritten(s) {
			return s
		}
	}
	return own
}

// describeMissing reports the files that a run has left, and that are gone.
func (s fileSet) describeMissing() string {
	var paths []string
	if s.record.HadSnapshot && !s.hasContent(datafile.Snapshot) {
		paths = append(paths, s.path(datafile.Snapshot)+" (counters)")
	}
	if s.record.HadOverrides && !s.hasContent(datafile.Overrides) {
		paths = append(paths, s.path(datafile.Overrides)+" (overrides, blocks and pushed policies)")
	}
	if len(paths) == 0 {
		return ""
	}
	return "Files of this node's last run were missing or empty at its start: " + strings.Join(paths, " and ") +
		". What only they had is lost. Stop the node and restore them, or make the lost changes again."
}

// lastUsage returns the last run that has saved usage, and whether its file is gone.
func (s fileSet) lastUsage() (_ Run, isLost bool) {
	run := s.record.UsageRun
	if !s.hasRecord && s.isOfFormatWithUsage() {
		run = Run{Node: s.name}
	}
	return run, !s.hasContent(datafile.Usage) && (run.Node == s.name || s.record.HasLostUsage)
}

// LastUsage returns the last run that has saved the node's usage, under any host name, or the zero value.
// isLost says that its file was gone at the start. m may be nil.
func (m *Memory) LastUsage() (_ Run, isLost bool) {
	if m == nil {
		return Run{}, false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.next.UsageRun, m.next.HasLostUsage
}

// UsageSaved records that the run with this start ID has saved the usage file, which also has any loss. m may be nil.
func (m *Memory) UsageSaved(start uint64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.next.UsageRun, m.next.HasLostUsage = Run{Node: m.own.name, Start: start}, false
	m.save()
}

// Missing says which of the node's own files were gone at its start, or returns "". m may be nil.
func (m *Memory) Missing() string {
	if m == nil {
		return ""
	}
	return m.missing
}

// Remember updates the record. Call it when the node has stopped. m may be nil.
func (m *Memory) Remember() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.next.HadSnapshot = m.own.hasContent(datafile.Snapshot)
	m.next.HadOverrides = m.own.hasContent(datafile.Overrides)
	m.next.Unread = strings.Join(m.unread.names(), nameSeparator)
	present := []string{m.own.name}
	for _, s := range listOthers(m.own.dir, m.own.name) {
		present = append(present, s.name)
	}
	m.next.Present = strings.Join(present, nameSeparator)
	m.save()
}

func (m *Memory) save() {
	if m.next == m.saved {
		return
	}
	if err := m.own.saveRecord(m.next); err != nil { // without any, the files count as those from before records
		m.log.Warn("cannot record whose files these are", "file", m.own.path(datafile.Record), "error", err)
	}
	m.saved = m.next
}
