// Package datafile writes the files under --data so that a crash or a power failure leaves them readable. It replaces
// a file atomically, or appends to its journal. It also sets aside files that cannot be used.
package datafile

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/natefinch/atomic"
)

// Replace writes a file, and waits until it is on disk. After an error the previous file is still there.
// Only one goroutine at a time may replace a path.
func Replace(path string, write func(io.Writer) error) error {
	path = followLink(path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), RemoveUnfinished(path)); err != nil {
		return err
	}
	c := content{write: write}
	if err := atomic.WriteFile(path, &c); err != nil {
		return cmp.Or(c.err, err) // the library does not wrap errors
	}
	// The library leaves this out. Some systems cannot sync a directory, and the file is saved all the same.
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		_ = dir.Sync()
		dir.Close()
	}
	return nil
}

// A content is a reader for io.Copy, which prefers WriteTo. So a file need not be in memory as a whole.
type content struct {
	io.Reader
	write func(io.Writer) error
	err   error
}

func (c *content) WriteTo(file io.Writer) (int64, error) {
	w := bufio.NewWriterSize(file, 64<<10)
	c.err = errors.Join(c.write(w), w.Flush())
	return 0, c.err
}

// followLink returns the file that a symbolic link names. Any other path stays as it is.
func followLink(path string) string {
	if _, err := os.Readlink(path); err != nil {
		return path
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	return path
}

// formerTempSuffix ends the name of an incomplete file in release 0.12.0.
const formerTempSuffix = ".new"

// numberedExtension matches the name that the library gives a file until it is complete: its own, and a random number.
var numberedExtension = regexp.MustCompile(`\.[a-z-]*[a-z]\d+$`)

// IsUnfinished reports whether a path is that of an incomplete replacement.
func IsUnfinished(path string) bool {
	return numberedExtension.MatchString(path) || strings.HasSuffix(path, formerTempSuffix)
}

// Unfinished returns the incomplete replacements of a file: the one that is being written, or what a crash has left.
func Unfinished(path string) (paths []string) {
	dir, name := filepath.Split(followLink(path))
	files, _ := os.ReadDir(filepath.Clean(dir)) // whoever opens the path reports the error
	for _, file := range files {
		number, isTemp := strings.CutPrefix(file.Name(), name)
		if (isTemp && number != "" && strings.Trim(number, "0123456789") == "") || file.Name() == name+formerTempSuffix {
			paths = append(paths, filepath.Join(dir, file.Name()))
		}
	}
	return paths
}

// RemoveUnfinished deletes what Unfinished returns.
func RemoveUnfinished(path string) error {
	for _, left := range Unfinished(path) {
		if err := os.Remove(left); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an incomplete file: %w; remove it manually", err)
		}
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
