package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A record is the content of NAME.node. formats.go says which fields a stored one may lack.
type record struct {
	// IsNamed says that the node had a --name, so that no other node inherits from it.
	IsNamed bool `json:"named"`
	Port    int  `json:"port"`
	place
	// MustSetAside says that the next start must carry out Aside.
	MustSetAside bool  `json:"foreign,omitempty"`
	Aside        Aside `json:"aside,omitzero"`
	// IsBackup says that the files are from an archive or were copied back, and that no node has read them yet.
	IsBackup bool `json:"backup,omitempty"`
	// IsPartial says that the files are still being copied, or that a crash has interrupted that.
	IsPartial bool `json:"partial,omitempty"`
	// Predecessor identifies the files that were copied. It is the zero value if there were none.
	Predecessor version `json:"predecessor,omitzero"`
	// IsInherited is set by the node that has copied the files. That one records PredecessorWritten, in Unix
	// microseconds.
	IsInherited        bool  `json:"inherited,omitempty"`
	PredecessorWritten int64 `json:"predecessor_written,omitempty"`
	// HadSnapshot and HadOverrides say that these files had content at the node's last start or stop.
	HadSnapshot  bool `json:"had_snapshot,omitempty"`
	HadOverrides bool `json:"had_steering,omitempty"`
	// Unread has the names whose files were unread then, with nameSeparator between them.
	Unread string `json:"unread,omitempty"`
	// Present has all names that had files then, in the same way.
	Present string `json:"present,omitempty"`
	// UsageRun is the last run that has saved the usage file.
	UsageRun Run `json:"usage_run,omitzero"`
	// HasLostUsage keeps that result of Memory.LastUsage until another run has saved, because a start can fail.
	HasLostUsage bool `json:"lost_usage,omitempty"`
}

// A Run is one start of a node.
type Run struct {
	Node string `json:"node"`
	// Start is its start ID. It is 0 if that is unknown.
	Start uint64 `json:"start,string"`
}

// A version identifies the state of a fileSet by its content, because a restored backup has new modification times.
type version struct {
	Name     string `json:"name"`
	Checksum uint64 `json:"checksum,string"`
}

// A fileSet is the files of one node name.
type fileSet struct {
	dir, name string
	record    record
	hasRecord bool
	version   version
	// written is when the state was last saved. It is zero if there is no state.
	written   time.Time
	isRunning bool
}

func (s fileSet) path(kind datafile.Kind) string { return kind.Path(s.dir, s.name) }

func (s fileSet) hasState() bool { return !s.written.IsZero() && !s.record.IsPartial }

// listOthers returns the sets of all other names that have state or a running node, the newest first.
func listOthers(dir, self string) (sets []fileSet) {
	files, _ := os.ReadDir(dir) // the snapshot reports a directory that cannot be read
	seen := map[string]bool{self: true}
	for _, file := range files {
		name, isState := cutSuffix(file.Name(), stateFiles)
		if seen[name] || !isState {
			continue
		}
		seen[name] = true
		if s := readSet(dir, name); s.hasState() || s.isRunning {
			sets = append(sets, s)
		}
	}
	slices.SortStableFunc(sets, func(a, b fileSet) int { return b.written.Compare(a.written) })
	return sets
}

// LastWritten returns when any node last changed its state in a directory, or the zero time. It opens no file, so
// it also finds state that this user cannot read.
func LastWritten(dir string) (last time.Time) {
	files, _ := os.ReadDir(dir) // whoever uses the directory reports the error
	for _, file := range files {
		base := strings.TrimSuffix(file.Name(), datafile.JournalSuffix)
		if _, isKept := cutSuffix(base, slices.Concat(stateFiles, historyFiles)); !isKept {
			continue
		}
		if info, err := file.Info(); err == nil && info.Size() > 0 && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}

func readSet(dir, name string) fileSet {
	s := fileSet{dir: dir, name: name, isRunning: snapshot.IsInUse(dir, name)}
	if text, err := os.ReadFile(s.path(datafile.Record)); err == nil {
		s.hasRecord = json.Unmarshal(text, &s.record) == nil
	}
	checksum := fnv.New64a()
	for _, kind := range stateFiles {
		info, err := os.Stat(s.path(kind))
		if err != nil || !info.Mode().IsRegular() || info.Size() == 0 { // an empty snapshot is only a lock
			continue
		}
		if info.ModTime().After(s.written) {
			s.written = info.ModTime()
		}
		fmt.Fprint(checksum, kind.Suffix, info.Size())
		checksum.Write(readHead(s.path(kind)))
	}
	s.version = version{Name: name, Checksum: checksum.Sum64()}
	if s.hasState() {
		if header, err := snapshot.ReadHeader(snapshot.Path(dir, name), time.Now()); err == nil {
			s.written = header.Written // unlike a modification time, it survives a copy
		}
	}
	return s
}

// headSize covers the header of each state file, which has the time of its last rewrite.
const headSize = 1024

// readHead returns what can be read of the start of a file. Whoever needs the whole file reports an error.
func readHead(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, headSize))
	return head
}

func (s fileSet) saveRecord(r record) error {
	return datafile.Replace(s.path(datafile.Record), func(w io.Writer) error { return json.NewEncoder(w).Encode(r) })
}

func (s fileSet) remove(kinds ...datafile.Kind) (err error) {
	for _, kind := range kinds {
		err = errors.Join(err, os.RemoveAll(s.path(kind)), os.RemoveAll(datafile.JournalPath(s.path(kind))))
	}
	return err
}

// removeAll removes the record last, because it may say that the files are partial.
func (s fileSet) removeAll() error {
	if err := s.remove(inheritedFiles...); err != nil {
		return err
	}
	return os.RemoveAll(s.path(datafile.Record))
}
