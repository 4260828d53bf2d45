package overrides

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"
)

// This file has the files of pushed policies, and their bounds.

// Bounds of pushed policies.
const (
	// MaxPolicies is the maximum total size of the files and their names, in bytes.
	MaxPolicies = 32 << 20
	// maxCompressed is their maximum size in a record, before base64. Every message between nodes has room for it.
	maxCompressed = 8 << 20
	// maxAtOlderNodes is MaxPolicies in release 0.11.0. Such files fit a record even if they cannot be compressed.
	maxAtOlderNodes = 8 << 20
	// maxUncompressed is the size above which a file is compressed.
	maxUncompressed = 512 << 10
	maxFiles        = 100
	maxFileName     = 64
)

// PoliciesKey is the key of the only record of pushed policies.
const PoliciesKey = "policies"

// A File is a policy file, or a table.
type File struct {
	Name string `json:"name"` // without a directory, except after Flatten
	Text []byte `json:"text"`

	// gzip is nil, or has the compressed Text. A record has the files of all teams, and a push must not compress
	// or decompress those of the others again.
	gzip []byte
}

func (f File) equal(other File) bool { return f.Name == other.Name && bytes.Equal(f.Text, other.Text) }

// Files are those of one or more policies.
type Files []File

// Equal compares the names, the texts and the order.
func (files Files) Equal(other Files) bool { return slices.EqualFunc(files, other, File.equal) }

// Names returns the names of the files.
func (files Files) Names() (names []string) {
	for _, f := range files {
		names = append(names, f.Name)
	}
	return names
}

// Text returns the text of a file, or nil.
func (files Files) Text(name string) []byte { return files.named(name).Text }

// named returns a file, or the zero File.
func (files Files) named(name string) File {
	for _, f := range files {
		if f.Name == name {
			return f
		}
	}
	return File{}
}

// Size returns the bytes of the files with their names.
func (files Files) Size() (size int) {
	for _, f := range files {
		size += len(f.Name) + len(f.Text)
	}
	return size
}

// ShrinkAdvice says what to do about files that are too large for a push.
const ShrinkAdvice = "remove the columns that no policy reads, or let the nodes fetch the table from a URL"

// Running says which policies are active on a member.
type Running struct {
	Push int64 `json:"push"` // the highest number among its pushed policies, or 0 if it has none
	// AlsoOwnFiles says that policies of its own files apply beside pushed ones.
	AlsoOwnFiles bool `json:"also_own_files,omitempty"`
	// Refused says why the member cannot load the last push. It is empty if it can, or if there is
	// none.
	Refused string `json:"refused,omitempty"`
}

// A RefusedError says which members reject a push, and why.
type RefusedError string

func (e RefusedError) Error() string {
	return "push rejected by " + string(e)
}

// validPolicies returns an error for the operator if the push is invalid.
func (r *Record) validPolicies() error {
	switch {
	case r.Removed:
		return nil
	case len(r.Files) == 0:
		return errors.New("no policy files to push")
	case len(r.Files) > maxFiles:
		return fmt.Errorf("%d policy files; the maximum is %d", len(r.Files), maxFiles)
	}
	names := map[string]bool{}
	for _, f := range r.Files {
		name := f.Name
		if r.Catalog != nil {
			name = path.Base(name)
		}
		if err := validFileName(name); err != nil {
			return err
		}
		if names[f.Name] {
			return fmt.Errorf("duplicate policy file name %s: give each file a unique name", f.Name)
		}
		names[f.Name] = true
	}
	if size := r.Files.Size(); size > MaxPolicies {
		return fmt.Errorf("the policy files total %d bytes; the maximum is %d: %s", size, MaxPolicies, ShrinkAdvice)
	}
	return nil
}

// validFileName accepts only names that are valid on every operating system, because the files can
// be downloaded into a directory.
func validFileName(name string) error {
	if name == "" || len(name) > maxFileName || strings.HasPrefix(name, ".") ||
		strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) || strings.ContainsRune(`/\:*?"<>|`, r) }) {
		return fmt.Errorf("invalid policy file name %.80q: want a name such as api.yaml, at most %d bytes", name, maxFileName)
	}
	return nil
}

// nextPush returns the value of Record.Push for a new record.
func (t *Table) nextPush(r *Record) int64 {
	switch {
	case r.Past != nil: // it may have got a new number, which no later push may have
		return r.Past.Push
	case r.Kind != Policies:
		return 0
	case r.Removed:
		return t.pushes
	}
	return t.pushes + 1
}
