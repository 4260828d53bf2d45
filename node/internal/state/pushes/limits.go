package pushes

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Bounds of all pushed policies together.
const (
	// MaxPolicies is the maximum total size of the files and their names, in bytes.
	MaxPolicies = 32 << 20
	// maxCompressed is their maximum size once they are compressed. So a step fits one message between nodes.
	maxCompressed = 8 << 20
	maxFiles      = 100
	maxFileName   = 64
)

// ShrinkAdvice says what to do about files that are too large for a push.
const ShrinkAdvice = "remove the columns that no policy reads, or let the nodes fetch the table from a URL"

// Valid returns an error for the operator if what was sent cannot become a step.
func (d *Draft) Valid() error {
	if err := (&replica.Header{Author: d.Author, Reason: d.Reason}).Valid(); err != nil {
		return err
	}
	if d.Files == nil && d.Changes == nil {
		return errors.New("no policy files to push")
	}
	names := map[string]bool{}
	for _, f := range d.Files {
		if err := validFileName(f.Name); err != nil {
			return err
		}
		if names[f.Name] {
			return fmt.Errorf("duplicate policy file name %s: give each file a unique name", f.Name)
		}
		names[f.Name] = true
	}
	return checkSize(len(d.Files), d.Files.Size())
}

func checkSize(files, bytes int) error {
	switch {
	case files > maxFiles:
		return fmt.Errorf("%d policy files; the maximum is %d", files, maxFiles)
	case bytes > MaxPolicies:
		return fmt.Errorf("the policy files total %d bytes; the maximum is %d: %s", bytes, MaxPolicies, ShrinkAdvice)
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

// CheckSize returns an error for the operator if the pushed files are too large after a complete draft. Concurrent
// pushes can exceed the bounds together, so a step without files is always accepted.
func (d *Draft) CheckSize() error {
	if len(d.Named(Pushed)) == 0 {
		return nil
	}
	distinct := map[[2]string]bool{}
	var bytes, compressed int
	for _, v := range d.After.Versions {
		for _, f := range v.Files {
			if file := [2]string{f.Name, f.Sum}; !distinct[file] {
				distinct[file] = true
				bytes += len(f.Name) + f.Length
				compressed += len(f.Name) + f.Compressed
			}
		}
	}
	err := checkSize(len(distinct), bytes)
	if err == nil && min(bytes, compressed) > maxCompressed { // noise grows a little, for which a message has room
		err = fmt.Errorf("the policy files total %d bytes when they are compressed; the maximum is %d: %s", compressed, maxCompressed, ShrinkAdvice)
	}
	if err != nil {
		return fmt.Errorf("with each secret replaced by its hash, and with the other pushed policies, %w", err)
	}
	return nil
}
