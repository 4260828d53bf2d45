package datadir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const (
	// asidePrefix begins the name of a directory with files that the cluster does not use.
	asidePrefix = "set-aside-"
	// contentsFile is in that directory, and has Aside.Contents. It may be absent: see formats.go.
	contentsFile = "contents.txt"
)

// An Aside says which of its files a node gives up to join its cluster. It always gives up that of the overrides.
type Aside struct {
	// Contents says for an operator what is in them.
	Contents      string `json:"contents"`
	KeepsCounters bool   `json:"keeps_counters,omitempty"`
	// KeepsPast says that the usage, the queues and the origin stay, and that the blocks return: see [Yielded].
	// Otherwise the node takes Origin.
	KeepsPast bool   `json:"keeps_past,omitempty"`
	Origin    uint64 `json:"origin,string,omitempty"`
}

// HasLeftEstablishedCluster reports whether the node's counters are a part of another cluster's. They include that
// cluster's resets, which would apply to the cluster that it was cloned from. m may be nil.
func (m *Memory) HasLeftEstablishedCluster() bool {
	if m == nil || !m.past.IsNewcomer {
		return false
	}
	stored := roster.Peek(m.own.dir, m.own.name)
	return stored.Cluster != 0 && !stored.IsProvisional
}

// SetAsideAtNextStart waits for that start because the files are open until then. m may be nil.
func (m *Memory) SetAsideAtNextStart(a Aside) error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.next.MustSetAside, m.next.Aside = true, a
	return m.own.saveRecord(m.next)
}

// setAside moves the files that a node's record names to a new directory, with all that it would read in their place.
// The record changes last, so the next start completes an interrupted move.
func (n Node) setAside(own fileSet, now time.Time) (dir string, err error) {
	a := own.record.Aside
	if err := removePredecessor(own); err != nil {
		return "", err
	}
	dir, err = os.MkdirTemp(own.dir, asideName(now))
	if err != nil {
		return "", err
	}
	moved := fileSet{dir: dir, name: own.name}
	err = errors.Join(
		moved.saveRecord(record{IsNamed: own.record.IsNamed, Port: own.record.Port}), // so that the directory works as --data
		writeText(filepath.Join(dir, contentsFile), a.Contents),
		own.updateYielded(dir, a.KeepsPast),
	)
	if err != nil {
		return dir, err
	}

	next := own.record
	kinds := stateFiles
	if !a.KeepsPast {
		next = record{IsNamed: n.IsNamed, Port: n.Port, place: n.place(a.Origin)}
		kinds = inheritedFiles
		if err := movePast(own, dir); err != nil {
			return dir, err
		}
	}
	if a.KeepsCounters {
		kinds = slices.DeleteFunc(slices.Clone(kinds), func(k datafile.Kind) bool { return k == datafile.Snapshot })
	}
	if err := own.moveTo(dir, kinds); err != nil {
		return dir, err
	}
	next.MustSetAside, next.Aside = false, Aside{}
	next.HadSnapshot, next.HadOverrides = false, false
	return dir, own.saveRecord(next)
}

// SetAsideOverruled keeps the rules of another side over which the node has prevailed at some time. save must write
// them to the path. A later call with the same time replaces them.
func (m *Memory) SetAsideOverruled(at time.Time, contents string, save func(path string) error) error {
	aside := fileSet{dir: filepath.Join(m.own.dir, asideName(at)+"overruled"), name: m.own.name}
	if err := save(aside.path(datafile.Overrides)); err != nil {
		return err
	}
	return writeText(filepath.Join(aside.dir, contentsFile), contents)
}

func asideName(at time.Time) string { return asidePrefix + at.UTC().Format("20060102T150405Z") + "-" }

// listAside returns the paths of the directories with files that were set aside.
func listAside(data string) (dirs []string) {
	files, _ := os.ReadDir(data) // the snapshot reports a directory that cannot be read
	for _, file := range files {
		if file.IsDir() && strings.HasPrefix(file.Name(), asidePrefix) {
			dirs = append(dirs, filepath.Join(data, file.Name()))
		}
	}
	return dirs
}

// movePast moves the histories and the leftovers that a node would read.
func movePast(own fileSet, dir string) error {
	files, err := os.ReadDir(own.dir)
	for _, file := range files {
		name, isHistory := cutSuffix(file.Name(), historyFiles)
		isOwnHistory := isHistory && (name == own.name || fileSet{dir: own.dir, name: name}.hasOnlyHistory())
		_, isLeftover := cutSuffix(file.Name(), leftoverFiles)
		isOwnLeftover := isLeftover && strings.HasPrefix(file.Name(), own.name+".")
		if isOwnHistory || isOwnLeftover {
			err = errors.Join(err, os.Rename(filepath.Join(own.dir, file.Name()), filepath.Join(dir, file.Name())))
		}
	}
	return err
}

// moveTo moves some files of a set, with their journals, to a directory, in the given order.
func (s fileSet) moveTo(dir string, kinds []datafile.Kind) error {
	for _, kind := range kinds {
		for _, suffix := range []string{"", datafile.JournalSuffix} {
			if err := os.Rename(s.path(kind)+suffix, kind.Path(dir, s.name)+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}

func writeText(path, text string) error {
	return datafile.Replace(path, func(w io.Writer) error {
		_, err := io.WriteString(w, text+"\n")
		return err
	})
}
