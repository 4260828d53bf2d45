// Package datafile replaces files of --data in one step: after a power cut there is the old file or
// the new one, and it is whole. It also sets aside those that cannot be used.
//
// It is no general library's work, because those do not sync the folder, and each kill during a
// write leaves a file of another name behind. Here the next write takes the place of the unfinished
// one.
package datafile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// New is what the name of a file ends with until it is complete.
const New = ".new"

// Replace writes a file, and then puts it at path. After an error the file before is still there,
// unless only the folder could not be synced.
func Replace(path string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	os.Remove(path + New) // it may be another user's, or a link
	f, err := os.OpenFile(path+New, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 64<<10)
	if err := errors.Join(write(w), w.Flush(), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path+New))
	}
	if err := os.Rename(path+New, path); err != nil {
		return err
	}
	folder, err := os.Open(filepath.Dir(path))
	if err == nil {
		err = errors.Join(folder.Sync(), folder.Close())
	}
	if err != nil {
		return fmt.Errorf("sync the directory of %s: %w", path, err)
	}
	return nil
}

// SetAside renames a file, so that it is neither in the way nor lost, and returns its new name. how
// says what is wrong with it.
func SetAside(path, how string, now time.Time) (string, error) {
	base := path + "." + how + "-" + now.UTC().Format("20060102T150405Z")
	aside := base
	for i := 2; ; i++ {
		if _, err := os.Lstat(aside); err != nil {
			break
		}
		aside = fmt.Sprint(base, "-", i)
	}
	return aside, os.Rename(path, aside)
}
