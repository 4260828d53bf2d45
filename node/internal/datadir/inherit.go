package datadir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// inherit copies a set to the node's own name. It takes effect with the last record, so after a crash at any step
// the next start finds one complete set.
func inherit(own, from fileSet, n Node) error {
	if err := removePredecessor(from); err != nil {
		return err
	}
	if err := own.saveRecord(record{Port: n.Port, IsPartial: true}); err != nil {
		return err
	}
	err := errors.Join(own.remove(inheritedFiles...), copySet(own, from))
	if err == nil {
		err = own.saveRecord(record{Port: n.Port, place: n.placeOfCopy(from), Predecessor: from.version})
	}
	if err != nil {
		return errors.Join(err, own.removeAll())
	}
	_ = from.remove(queueFiles...) // they matter only if the old name returns
	return nil
}

// removePredecessor deletes the files that a set was copied from, so that a directory does not grow with each
// deploy. It spares them if their node has run again.
func removePredecessor(s fileSet) error {
	if s.record.Predecessor == (version{}) {
		return nil
	}
	for _, old := range listOthers(s.dir, s.name) {
		if s.succeeds(old) && !old.record.IsNamed {
			if err := old.removeAll(); err != nil {
				return err
			}
		}
	}
	s.record.Predecessor = version{}
	return s.saveRecord(s.record)
}

func copySet(to, from fileSet) error {
	for _, kind := range inheritedFiles {
		copyOne := copyPath
		if kind == datafile.Roster {
			copyOne = copyRoster
		}
		if err := copyOne(to.path(kind), from.path(kind)); err != nil {
			return err
		}
		if err := copyPath(datafile.JournalPath(to.path(kind)), datafile.JournalPath(from.path(kind))); err != nil {
			return err
		}
	}
	return nil
}

func copyRoster(to, from string) error {
	stored, _ := roster.Load(from) // without it, the node takes the ID from the other members
	if stored.Cluster == 0 {
		return nil
	}
	return roster.Save(to, stored.Renamed())
}

// copyPath copies a file or a directory, if it exists.
func copyPath(to, from string) error {
	in, err := os.Open(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return datafile.Replace(to, func(w io.Writer) error {
			_, err := io.Copy(w, in)
			return err
		})
	}
	names, err := in.Readdirnames(0)
	for _, name := range names {
		err = errors.Join(err, copyPath(filepath.Join(to, name), filepath.Join(from, name)))
	}
	return err
}
