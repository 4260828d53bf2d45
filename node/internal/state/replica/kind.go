package replica

import (
	"encoding/json"
	"time"
)

// A Kind says how the records with one value of Header.Kind are read, merged and used.
//
// A member of the previous release stores a new kind without knowing it, and decodes the top-level fields that its own kinds have. So
// a field of a new kind needs a new name, or the type that the name already has.
type Kind struct {
	Name string
	// Decode returns the record in some JSON. It may keep raw, and must not modify it.
	Decode func(raw []byte) (Value, error)
	// Merge returns the one of two records with the same identity that all members keep. It must be idempotent,
	// commutative and associative, which replicatest.CheckMerge tests.
	Merge  func(a, b *Entry) *Entry
	Effect Effect
	// MaxBytes bounds an encoded record. 0 means MaxRecord.
	MaxBytes int
	// HasFiles says that a record which is replaced or pruned must leave the disk with the next save.
	HasFiles bool
	// IsDurable says that a change must be on a disk before it is acknowledged, even if other members have it.
	IsDurable bool
	// Admit returns an error if this node must not write e in place of old, which may be nil. It may be nil.
	//
	// Only the node that writes a record rejects it. If merging did, two full stores would never converge.
	Admit func(old, e *Entry, held Counts) error
	// Index is told of each change. It may be nil, and several kinds may share one.
	Index Index
}

// MaxRecord is the largest encoded record: 8 MiB in base64, with room for other fields. It fits a query between nodes.
const MaxRecord = 8<<20/3*4 + 256<<10

// Counts are the numbers of records in a store, including tombstones.
type Counts struct{ All, OfKind int }

// An Effect says what the records of a kind do. It decides what becomes of them when two sides merge that have served
// apart (sides.go), and whether another region must consent to get them.
type Effect int

const (
	// Informs is for facts that nodes record. They change no decision.
	Informs Effect = iota
	// Notifies is for an operator's change that holds on whichever side it was made, such as a revocation.
	Notifies
	// Denies is for records that only add denials. Those of both sides add up. Their merge must be Latest, because
	// one side answers the other's removal with a later record.
	Denies
	// SetsLimits is for records that replace limits. One side's prevail, and the other's are set aside. Their merge
	// must be Latest too, and their type must implement Rule.
	SetsLimits
	// Supports is for records that mean something only through one that SetsLimits, and so share its fate.
	Supports
)

// A Value is a decoded record. Nothing modifies one that a store has.
type Value interface {
	Meta() *Header
	// Valid returns an error for the operator if the record cannot be written.
	Valid() error
}

// A Rule is a record whose kind SetsLimits.
type Rule interface {
	Value
	// Describe says what the record sets, and who has set it. It names no caller.
	Describe() string
	// SetsSameAs reports whether another record of the same identity has the same effect.
	SetsSameAs(other Value) bool
}

// A Value may also implement these interfaces.
type (
	// An Heir takes something over from the record that Put replaces with it.
	Heir interface{ Inherit(old Value) }
	// A Sizer estimates its own memory. Any other value counts with the size of its encoding.
	Sizer interface{ Bytes() int64 }
	// A Loggable says how the log shows it, apart from its header. An empty message keeps it out of the log.
	Loggable interface {
		LogEntry() (message string, args []any)
	}
)

// An Index is a view of some kinds, in the form that their readers need. The store calls it with its own lock held, so
// it must not call the store.
type Index interface {
	// Replace says that e takes the place of old. One of them may be nil.
	Replace(old, e *Entry)
	// Settle ends a batch of changes. It returns the records that the kinds need no longer, which the store then deletes
	// without a tombstone. So the result must follow from the records and the time alone, and be the same on all members.
	Settle(now time.Time) (obsolete []*Entry)
	// Expire is called before Settle when the store prunes. It reports whether readers will see a change.
	Expire(now time.Time) (hasChanged bool)
	// Bytes estimates the memory of the index, without that of the records. It must not block.
	Bytes() int64
}

// JSON is a Kind.Decode for a type whose encoding is that of package json.
func JSON[T any, P interface {
	*T
	Value
}](raw []byte) (Value, error) {
	v := P(new(T))
	return v, json.Unmarshal(raw, v)
}

// Latest is a Kind.Merge under which the last writer wins.
func Latest(a, b *Entry) *Entry {
	if b.version().newer(a.version()) {
		return b
	}
	return a
}

// Earliest is a Kind.Merge for records that never change.
func Earliest(a, b *Entry) *Entry {
	if a.version().newer(b.version()) {
		return b
	}
	return a
}

// unknownKind is for the records of a later release.
var unknownKind = &Kind{Decode: JSON[Header], Merge: Latest}
