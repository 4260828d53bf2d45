package frame

import (
	"encoding/binary"
	"errors"
)

// A Header is what batches and packets of mail begin with, little-endian, with the bytes of
// each field:
//
//	magic 4, the frame's own 4, cluster 8, sender's start ID 8, receiver's start ID 8, sequence 8, length of the sender's name 1, name
type Header struct {
	Stream                     uint8
	Count                      int // of a batch's entries
	Cluster                    uint64
	SenderStart, ReceiverStart uint64
	Sequence                   uint64
	Name                       []byte // points into the frame
}

const (
	// frameVersion is the version of all frames: batches, their answers and mail. A frame of
	// another version is refused unread, with status 400. Version 2 brought leases.
	frameVersion = 2
	HeaderSize   = 41
	// SequenceOffset is the place of the sequence, which is known last.
	SequenceOffset = 32
)

var (
	errShort = errors.New("peer: frame ends too early")
	errMagic = errors.New("peer: not a frame of this version")
	errName  = errors.New("peer: a member's name has 1 to 64 bytes")
)

func (h *Header) append(b []byte, magic uint32, typeFields [4]byte) []byte {
	b = append(binary.LittleEndian.AppendUint32(b, magic), typeFields[:]...)
	for _, n := range [...]uint64{h.Cluster, h.SenderStart, h.ReceiverStart, h.Sequence} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(append(b, byte(len(h.Name))), h.Name...)
}

// read returns what follows the header, and the frame's own bytes in it.
func (h *Header) read(b []byte, magic uint32) (rest, typeFields []byte, err error) {
	if len(b) < HeaderSize {
		return nil, nil, errShort
	}
	if binary.LittleEndian.Uint32(b) != magic {
		return nil, nil, errMagic
	}
	h.Cluster = binary.LittleEndian.Uint64(b[8:])
	h.SenderStart = binary.LittleEndian.Uint64(b[16:])
	h.ReceiverStart = binary.LittleEndian.Uint64(b[24:])
	h.Sequence = binary.LittleEndian.Uint64(b[SequenceOffset:])
	n := int(b[HeaderSize-1])
	typeFields, rest = b[4:8], b[HeaderSize:]
	if n < 1 || n > MaxName {
		return nil, nil, errName
	}
	if n > len(rest) {
		return nil, nil, errShort
	}
	h.Name = rest[:n]
	return rest[n:], typeFields, nil
}
