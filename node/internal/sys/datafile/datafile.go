// Package datafile replaces files under --data atomically: after a power failure there is either
// the complete old file or the complete new one. It also sets aside files that cannot be used.
//
// General-purpose libraries do not fit: they do not sync the directory, and each kill during a
// write leaves another temporary file behind. Here the next write replaces the unfinished one.
package datafile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// TempSuffix ends the name of a file until it is complete.
const TempSuffix = ".new"

// Replace writes a temporary file, and renames it to path. After an error the previous file is
// still there, unless only the sync of the directory failed.
func Replace(path string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	os.Remove(path + TempSuffix) // it may belong to another user, or be a symlink
	f, err := os.OpenFile(path+TempSuffix, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 64<<10)
	if err := errors.Join(write(w), w.Flush(), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path+TempSuffix))
	}
	if err := os.Rename(path+TempSuffix, path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err != nil {
		return fmt.Errorf("sync the directory of %s: %w", path, err)
	}
	return nil
}

// SetAside renames a file, so that it is neither in the way nor lost, and returns its new name.
// reason becomes part of that name.
func SetAside(path, reason string, now time.Time) (string, error) {
	base := path + "." + reason + "-" + now.UTC().Format("20060102T150405Z")
	aside := base
	for i := 2; ; i++ {
		if _, err := os.Lstat(aside); err != nil {
			break
		}
		aside = fmt.Sprint(base, "-", i)
	}
	return aside, os.Rename(path, aside)
}

// WasSetAside reports whether a file that SetAside has renamed for a reason is still there.
func WasSetAside(path, reason string) bool {
	files, _ := os.ReadDir(filepath.Dir(path)) // whoever opens the path reports the error
	prefix := filepath.Base(path) + "." + reason + "-"
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return strings.HasPrefix(f.Name(), prefix) })
}
