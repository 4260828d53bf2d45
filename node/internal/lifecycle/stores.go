package lifecycle

import (
	"errors"
	"io"
	"slices"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A Store is a file under --data, with what its part can do about it. Each function may be nil. Only Unsaved is called
// on a node without --data.
type Store struct {
	File datafile.Kind

	// Failure returns why the latest save has failed, or nil. It must not wait for the disk. A file has none unless its
	// part repeats a failed save.
	Failure func() error
	// Unsaved returns, after the shutdown, what that has lost. It is for a loss that must fail the process.
	Unsaved func() error

	// Flush brings the file up to date, and waits for the disk. Without it, a backup has the file as of its last save.
	Flush func() error
	// Copy supplies the file for a backup. It calls begin with the size, and then writes. Only a file that changes in place
	// needs it.
	Copy func(begin func(size int64) (io.Writer, error)) error

	// HasData reports whether the file that a node has left in the same directory has anything to lose. A file with such
	// data is inherited before one without, and health reports it if it stays unread. It may be called before the part starts.
	HasData func(node string) bool
	// Merge adds the file that a stopped node has left in the same directory. Repeating it must count nothing twice.
	Merge func(node string) error
	// MergeOnce is Merge for a file that would count twice. It is called after each Merge has succeeded.
	MergeOnce func(node string)
	// Apply adds a node's file from a directory that was set aside, because an operator has asked for that. It saves the result.
	Apply func(dir, node string) error
}

// Stores has the stores of a [List], from the top down.
type Stores []Store

// Of returns the store of a file.
func (stores Stores) Of(file datafile.Kind) (_ Store, found bool) {
	i := slices.IndexFunc(stores, func(s Store) bool { return s.File == file })
	if i < 0 {
		return Store{}, false
	}
	return stores[i], true
}

// A Failure says why a file cannot be saved.
type Failure struct {
	File datafile.Kind
	Err  error
}

// Failures returns the files whose latest save has failed, in the order of their declaration.
func (stores Stores) Failures() (failures []Failure) {
	for _, file := range datafile.Kinds() {
		if s, found := stores.Of(file); found && s.Failure != nil {
			if err := s.Failure(); err != nil {
				failures = append(failures, Failure{file, err})
			}
		}
	}
	return failures
}

// Unsaved returns what the shutdown has lost, or nil.
func (stores Stores) Unsaved() error {
	var errs []error
	for _, s := range stores {
		if s.Unsaved != nil {
			errs = append(errs, s.Unsaved())
		}
	}
	return errors.Join(errs...)
}

// Outdated returns, after the last saves, the files that lack something.
func (stores Stores) Outdated() (files []datafile.Kind) {
	for _, s := range stores {
		if s.Unsaved != nil && s.Unsaved() != nil {
			files = append(files, s.File)
		}
	}
	return files
}

// Flush brings the files up to date, from the bottom up, until one fails. So a part that would wait for ever is not tried
// on a disk on which one below it has given up.
func (stores Stores) Flush() error {
	for _, s := range slices.Backward(stores) {
		if s.Flush == nil {
			continue
		}
		if err := s.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// HasData reports whether any file of a node has something to lose.
func (stores Stores) HasData(node string) bool {
	return slices.ContainsFunc(stores, func(s Store) bool { return s.HasData != nil && s.HasData(node) })
}

// Merge calls each Store.Merge, also if one fails.
func (stores Stores) Merge(node string) error {
	var errs []error
	for _, s := range stores {
		if s.Merge != nil {
			errs = append(errs, s.Merge(node))
		}
	}
	return errors.Join(errs...)
}

// MergeOnce calls each Store.MergeOnce.
func (stores Stores) MergeOnce(node string) {
	for _, s := range stores {
		if s.MergeOnce != nil {
			s.MergeOnce(node)
		}
	}
}

// Apply applies the files in a directory, from the bottom up, until one fails. nodesWith returns the names under which
// the directory has a file.
func (stores Stores) Apply(dir string, nodesWith func(datafile.Kind) []string) error {
	for _, s := range slices.Backward(stores) {
		if s.Apply == nil {
			continue
		}
		for _, node := range nodesWith(s.File) {
			if err := s.Apply(dir, node); err != nil {
				return err
			}
		}
	}
	return nil
}
