package datadir

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// Backup writes the files of the node's stores as a tar archive, as far as their roles belong in one.
func (m *Memory) Backup(w io.Writer, stores lifecycle.Stores) error {
	a := archive{tar.NewWriter(w), os.DirFS(m.own.dir)}
	for _, kind := range backupFiles {
		if store, found := stores.Of(kind); found {
			if err := a.addStore(m.own.name+kind.Suffix, store); err != nil {
				return err
			}
		}
	}
	text, err := json.Marshal(m.recordOfBackup())
	if err != nil {
		return err
	}
	if err := a.begin(m.own.name+datafile.Record.Suffix, int64(len(text))); err != nil {
		return err
	}
	if _, err := a.Write(text); err != nil {
		return err
	}
	return a.Close()
}

func (m *Memory) recordOfBackup() record {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := record{IsNamed: m.next.IsNamed, Port: m.next.Port, place: m.next.place, UsageRun: m.next.UsageRun}
	r.IsCopy, r.IsBackup = true, true
	if !m.own.hasContent(datafile.Roster) { // the clone of a single node must not pass for that node
		r.Origin = uint64(time.Now().UnixNano())
	}
	return r
}

type archive struct {
	*tar.Writer
	source fs.FS
}

func (a archive) begin(name string, size int64) error {
	return a.WriteHeader(&tar.Header{Name: name, Size: size, Mode: 0o600, ModTime: time.Now().Truncate(time.Second), Uid: os.Getuid(), Gid: os.Getgid()})
}

func (a archive) addStore(name string, store lifecycle.Store) error {
	if store.Copy == nil {
		return fs.WalkDir(a.source, name, a.addEntry)
	}
	return store.Copy(func(size int64) (io.Writer, error) { return a, a.begin(name, size) })
}

// addEntry is an fs.WalkDirFunc.
func (a archive) addEntry(path string, entry fs.DirEntry, err error) error {
	switch {
	case err != nil, datafile.IsUnfinished(path):
	case entry.IsDir():
		err = a.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: path + "/", Mode: 0o700, Uid: os.Getuid(), Gid: os.Getgid()})
	default:
		err = a.addFile(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (a archive) addFile(path string) error {
	f, err := a.source.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := a.begin(path, info.Size()); err != nil {
		return err
	}
	_, err = io.CopyN(a, f, info.Size())
	return err
}
