package table

import (
	"sync/atomic"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Table is one entry of a policy's `tables`. A [Builder] completes it while the policy is read. From then on
// it is safe for concurrent use.
type Table struct {
	Name   string
	Policy string // the name of the policy that has it
	// File is the name of the file in the policy's directory. It is "" for a table from a URL.
	File string
	// Origin says where the table is fetched. It is nil for a file.
	Origin *Origin
	// At is the entry in the policy, at which problems with the whole table are reported.
	At *yaml.Node
	// Hash hashes the policy's secrets. It gets the cluster's hash key only after the policy has been read.
	Hash *caller.Hasher
	// Follower belongs to whatever fetches the table, and is nil until something does.
	Follower atomic.Pointer[Follower]

	sources []*Source
	current atomic.Pointer[Version] // nil: no version has been loaded
	futile  []string                // the warnings about lookups and conversions that can never succeed
	// decoder has read the entry. Problems with a later version refer to its lines.
	decoder *yamlfile.Decoder

	// checksum is that of the file, and findings has what reading it has reported. See reuse.go.
	checksum uint64
	findings []finding
	isLarge  bool // the file is too large to be a policy or a key set as well

	isOnDemand   bool
	lateProblems *yamlfile.Decoder // nil unless a column is read on demand
}

// PolicyFile returns the name of the policy's file.
func (t *Table) PolicyFile() string { return t.decoder.File }

// Source returns a source, by the number that [Builder.AddSource] has given it.
func (t *Table) Source(number int) *Source { return t.sources[number] }

// Version returns the version in use, or nil.
func (t *Table) Version() *Version { return t.current.Load() }

// Use makes requests use a version from now on. It must come from a table with the same [Table.Reading].
func (t *Table) Use(v *Version) { t.current.Store(v) }

// Info describes the table and the version in use.
func (t *Table) Info() Info {
	info := Info{Name: t.Name, File: t.File}
	if v := t.Version(); v != nil {
		info.Rows, info.Comments = v.Rows, v.comments
	}
	return info
}

// An Info describes a table that a policy has read.
type Info struct {
	Name     string // the name under `tables`
	File     string // the file name, without a directory
	Rows     int    // the number of rows that identify a caller
	Comments int    // the number of comment lines below the header
}

// An Origin says where and how a table is fetched.
type Origin struct {
	URL     string
	Refresh time.Duration
	// TokenFile has the bearer token for the URL, and LocalCopy the rows for commands. Both are as the policy
	// has them, or "".
	TokenFile, LocalCopy string
	// MayHavePages is false if the policy says that one response has all rows.
	MayHavePages bool
}

// A Follower keeps a table current.
type Follower struct{ Status func() Status }

// A Status describes a table from a URL.
type Status struct {
	Name     string
	IsLoaded bool
	Rows     int
	// Confirmed is when the source last had the version in use, or zero.
	Confirmed time.Time
	// Err says why the last attempt to refresh the table failed, or is nil. It has no secrets.
	Err error
	// Warnings are the likely mistakes in the version in use.
	Warnings []string
}
