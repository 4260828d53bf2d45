package replica

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
)

// An Entry is a record with its encoding. It is immutable.
type Entry struct {
	*Header // that of Value
	Value   Value

	kind *Kind
	raw  []byte // as it was received
	id   uint64 // hash of its identity
	sum  uint64 // hash of raw
}

// Raw returns the encoded record. The caller must not modify it.
func (e *Entry) Raw() json.RawMessage { return e.raw }

// Effect returns that of the record's kind.
func (e *Entry) Effect() Effect { return e.kind.Effect }

// IsDurable returns Kind.IsDurable.
func (e *Entry) IsDurable() bool { return e.kind.IsDurable }

// entryBytes is the heap usage of an entry with its header, and of its slots in the maps.
const entryBytes = 290

// Bytes estimates the memory of the entry in a store.
func (e *Entry) Bytes() int64 {
	decoded := int64(len(e.raw))
	if v, is := e.Value.(Sizer); is {
		decoded = v.Bytes()
	}
	return entryBytes + int64(cap(e.raw)) + decoded
}

// encode returns the entry that peers get for a value.
func (s *Store) encode(v any) (*Entry, error) {
	raw, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return s.decode(raw)
}

// decode reads a record from a peer or from disk. It needs no lock.
func (s *Store) decode(raw []byte) (*Entry, error) {
	if len(raw) > MaxRecord {
		return nil, fmt.Errorf("record of %d bytes; the maximum is %d", len(raw), MaxRecord)
	}
	var named struct {
		Kind string `json:"kind"`
	}
	if err := json.Unmarshal(raw, &named); err != nil {
		return nil, fmt.Errorf("read record: %w", err)
	}
	kind := cmp.Or(s.kinds[named.Kind], unknownKind)
	if kind.MaxBytes > 0 && len(raw) > kind.MaxBytes {
		return nil, fmt.Errorf("%s of %d bytes; the maximum is %d", kind.Name, len(raw), kind.MaxBytes)
	}
	v, err := kind.Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("read record: %w", err)
	}
	h := v.Meta()
	inRange := func(n int64) bool { return n >= 0 && n <= Forever }
	hasValidTimes := h.Stamp != 0 && inRange(h.Stamp) && inRange(h.Expires) && inRange(h.Kept)
	if h.Kind == "" || h.Key == "" || !hasValidTimes {
		return nil, errors.New("read record: missing kind, key or time")
	}
	return &Entry{Header: h, Value: v, kind: kind, raw: raw, id: h.id(), sum: Hash(raw)}, nil
}

// Hash is the same in all releases, because members compare its results.
func Hash(b []byte) uint64 {
	h := sha256.Sum256(b)
	return binary.LittleEndian.Uint64(h[:])
}

// A version tells the records of one identity apart, and orders them.
type version struct {
	Stamp int64  `json:"s"`
	Node  uint64 `json:"n"`
	Sum   uint64 `json:"h"`
}

func (e *Entry) version() version { return version{e.Stamp, e.Node, e.sum} }

func (v version) newer(than version) bool {
	return cmp.Or(cmp.Compare(v.Stamp, than.Stamp), cmp.Compare(v.Node, than.Node), cmp.Compare(v.Sum, than.Sum)) > 0
}

// Raws returns the encodings of some entries.
func Raws(entries []*Entry) []json.RawMessage {
	raws := make([]json.RawMessage, len(entries))
	for i, e := range entries {
		raws[i] = e.raw
	}
	return raws
}
