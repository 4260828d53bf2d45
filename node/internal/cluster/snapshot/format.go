package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A Cluster is what a snapshot and its reader must agree on. Otherwise its partitions and entries
// mean something else.
type Cluster struct {
	HashKey    uint64      // fingerprint of the hash key
	Key        hashkey.Key // the hash key itself; Public: it is public, or an operator has it in a file
	Partitions int         // of the ring, at most 65536
	Constants  string      // of the ring, at most 255 bytes
}

// A Header says where a snapshot comes from.
type Header struct {
	Cluster
	Node    string    // the node that wrote it, at most 254 bytes
	Written time.Time // by that node's wall clock, to the microsecond
	// NamesByHash says that the node no longer named its counters as release 0.12.0 does.
	NamesByHash bool
}

var (
	// ErrDamaged means that a checksum or a length is wrong, or that data is missing.
	ErrDamaged = errors.New("snapshot: corrupt")
	// ErrForeign means that the snapshot is intact, but from another cluster or in another format.
	ErrForeign = errors.New("snapshot: from another cluster or release")
	// ErrOld means that the snapshot is older than any window, so all its hits have expired.
	ErrOld = errors.New("snapshot: expired")
)

const (
	magic       = "STINTSNP"
	version     = 1  // without a hash key
	versionKey  = 2  // with one
	headerFixed = 38 // size of magic and headerFields
	// namesByHashMark follows the node's name. Release 0.12.0 ignores that field, and refuses any other addition.
	namesByHashMark = "\x00"
)

// headerFields follow the magic. They are followed by the node's name, the constants, the hash key
// (in version 2), and the header's checksum. Their order and sizes are the file format.
type headerFields struct {
	Version, Size              uint16 // Size is that of the whole header
	Count                      uint32 // of the partitions in the file
	Written                    int64  // µs, Unix
	HashKey                    uint64
	Partitions                 uint32
	NodeLength, ConstantLength uint8
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// encode returns the header of a snapshot with count partitions.
func (h *Header) encode(count int) ([]byte, error) {
	if len(h.Node) > 254 || len(h.Constants) > 255 || h.Partitions < 1 || h.Partitions > 1<<16 {
		return nil, fmt.Errorf("snapshot: header too large: name of %d bytes, constants of %d bytes, %d partitions; "+
			"the maximums are 254, 255 and 65536",
			len(h.Node), len(h.Constants), h.Partitions)
	}
	node := h.Node
	if h.NamesByHash {
		node += namesByHashMark
	}
	f := headerFields{
		Version:    version,
		Count:      uint32(count),
		Written:    h.Written.UnixMicro(),
		HashKey:    h.HashKey,
		Partitions: uint32(h.Partitions),
		NodeLength: uint8(len(node)), ConstantLength: uint8(len(h.Constants)),
	}
	texts := node + h.Constants
	if h.Key != hashkey.Public {
		f.Version, texts = versionKey, texts+string(h.Key[:])
	}
	f.Size = uint16(headerFixed + len(texts) + 4)
	b, err := binary.Append([]byte(magic), binary.LittleEndian, &f)
	b = append(b, texts...)
	return binary.LittleEndian.AppendUint32(b, checksum(b)), err
}

// checkCluster returns an error if the snapshot is from another cluster.
func (h *Header) checkCluster(want Cluster) error {
	switch {
	case h.HashKey != want.HashKey:
		return fmt.Errorf("%w: its hash key differs from the cluster's (--hash-key-file, --secret-file)", ErrForeign)
	case h.Partitions != want.Partitions:
		return fmt.Errorf("%w: its ring has %d partitions, want %d", ErrForeign, h.Partitions, want.Partitions)
	case h.Constants != want.Constants:
		return fmt.Errorf("%w: its ring is %q, want %q", ErrForeign, h.Constants, want.Constants)
	}
	return nil
}

// A Partition is one partition in a snapshot.
type Partition struct {
	Index   int
	Version hold.Version  // the version of the entries
	After   time.Duration // how long after Header.Written the entries were exported, to the microsecond
	Entries []byte        // in package table's encoding; nil if only the journal has the partition

	patches []table.Patch // from the journal; At is the time since Header.Written
}

const (
	partMagic    = "PART"
	tailMagic    = "TAIL"
	partHeadSize = 44 // size of partMagic and partitionFields
	// MaxEntryBytes bounds the encoded entries of a partition: 65,536 entries of 64 bytes, plus a
	// few bytes before them and before each generation.
	MaxEntryBytes = 4<<20 + 4096
)

// partitionFields follow partMagic. They are followed by the entries, and the block's checksum.
// Their order and sizes are the file format.
//
// The trailer has tailMagic, the number of partitions again (u32), and the checksum of everything
// after the header.
type partitionFields struct {
	Index               uint32
	Epoch, StartID, Seq uint64 // Partition.Version
	After               uint64 // µs
	Size                uint32 // of the entries
}

// appendHead appends what comes before the entries.
func (p *Partition) appendHead(b []byte) ([]byte, error) {
	after := p.After.Microseconds()
	if p.Index < 0 || p.Index >= 1<<16 || len(p.Entries) > MaxEntryBytes || after < 0 {
		return nil, fmt.Errorf("snapshot: invalid partition %d with %d bytes of counters at time offset %v: "+
			"want an index of at most 65535, at most %d bytes and no negative offset",
			p.Index, len(p.Entries), p.After, MaxEntryBytes)
	}
	return binary.Append(append(b, partMagic...), binary.LittleEndian,
		&partitionFields{
			Index:   uint32(p.Index),
			Epoch:   p.Version.Epoch,
			StartID: p.Version.StartID,
			Seq:     p.Version.Seq,
			After:   uint64(after),
			Size:    uint32(len(p.Entries)),
		})
}
