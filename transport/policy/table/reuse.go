package table

import (
	"path/filepath"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// This file lets a reloaded policy take over the version of a file that has not changed. A version and its
// warnings follow from the file's content and from the sources alone. So both must be equal, and then the warnings
// are repeated at the lines that the policy has now.

// ReadFile reads the file of a table. If a loaded table has its content, it returns the file as unchanged, because
// allocating the memory for a large one takes longer than comparing it. The size and the time of a file prove nothing.
func ReadFile(path string, loaded []*Table) (yamlfile.File, error) {
	loaded = slices.DeleteFunc(slices.Clone(loaded), func(t *Table) bool { return t.File != filepath.Base(path) || !t.isLarge })
	if len(loaded) > 0 {
		checksum, err := textfile.ChecksumAt(path, tablefile.MaxBytes)
		if err == nil && slices.ContainsFunc(loaded, func(t *Table) bool { return t.checksum == checksum }) {
			return yamlfile.File{Name: path, Unchanged: checksum}, nil
		}
	}
	src, err := textfile.ReadAtMost(path, tablefile.MaxBytes)
	return yamlfile.File{Name: path, Src: src}, err
}

// ChecksumOf returns the textfile.Checksum of a file, which may be unchanged.
func ChecksumOf(f yamlfile.File) uint64 {
	if f.Unchanged != 0 {
		return f.Unchanged
	}
	return textfile.Checksum(f.Src)
}

// A finding is a problem that reading a table has reported.
type finding struct {
	severity      yamlfile.Severity
	at            *yaml.Node // one of Table.nodes
	hint, message string
}

// nodes returns the places in the policy at which the table's problems are reported.
func (t *Table) nodes() []*yaml.Node {
	nodes := []*yaml.Node{t.At}
	for _, s := range t.sources {
		nodes = append(nodes, s.At, s.ByAt, s.ColumnAt)
	}
	return nodes
}

// isUnread reports whether the builder has a file, and still expects to take over an earlier version of it.
func (b *Builder) isUnread() bool { return b.file != nil && len(b.earlier) > 0 }

// keepEarlier drops the earlier tables that do not fit. If none is left, it reads the file for the sources so far.
func (b *Builder) keepEarlier(fits func(*Table) bool) {
	b.earlier = slices.DeleteFunc(slices.Clone(b.earlier), func(t *Table) bool { return !fits(t) })
	if len(b.earlier) > 0 {
		return
	}
	r, sources := b.r, b.r.sources
	r.sources = nil
	r.open(r.File, b.file.Src)
	for _, s := range sources {
		r.addSource(s)
	}
}

// hasColumnsOf reports whether two sources read the same cells in the same way.
func (s *Source) hasColumnsOf(other *Source) bool {
	return slices.Equal(s.By, other.By) && slices.Equal(s.ByNames, other.ByNames) && s.Column == other.Column
}

// hasSourcesOf reports whether the sources of two complete tables differ only in their place in the policy.
func (t *Table) hasSourcesOf(other *Table) bool {
	withoutPlace := func(s Source) Source {
		s.At, s.ByAt, s.ColumnAt = nil, nil, nil
		return s
	}
	return slices.EqualFunc(t.sources, other.sources, func(a, b *Source) bool { return reflect.DeepEqual(withoutPlace(*a), withoutPlace(*b)) })
}

// takeOver uses the version of an earlier table with the same file and sources, and returns its memory.
func (r *reader) takeOver(earlier *Table) (bytes int) {
	was, is := earlier.nodes(), r.nodes()
	for _, f := range earlier.findings {
		r.once(f.severity, is[slices.Index(was, f.at)], f.hint, f.message)
	}
	r.Table.findings, r.futile = r.findings, earlier.futile
	r.Use(earlier.Version())
	return earlier.Version().Bytes
}
