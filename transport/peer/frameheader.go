package peer

import (
	"encoding/binary"
	"errors"
)

// A frameHeader is what batches and packets of mail begin with, little-endian, with the bytes of
// each field:
//
//	magic 4, the frame's own 4, cluster 8, sender's start ID 8, receiver's start ID 8, sequence 8, length of the sender's name 1, name
type frameHeader struct {
	stream                     uint8
	count                      int // of a batch's entries
	cluster                    uint64
	senderStart, receiverStart uint64
	sequence                   uint64
	name                       []byte // points into the frame
}

const (
	// frameVersion is the version of all frames: batches, their answers and mail. A frame of
	// another version is refused unread, with status 400. Version 2 brought leases.
	frameVersion  = 2
	frameHeadSize = 41
	// frameSequence is the place of the sequence, which is known last.
	frameSequence = 32
)

var (
	errShort = errors.New("peer: frame ends too early")
	errMagic = errors.New("peer: not a frame of this version")
	errName  = errors.New("peer: a member's name has 1 to 64 bytes")
)

func (h *frameHeader) append(b []byte, magic uint32, typeFields [4]byte) []byte {
	b = append(binary.LittleEndian.AppendUint32(b, magic), typeFields[:]...)
	for _, n := range [...]uint64{h.cluster, h.senderStart, h.receiverStart, h.sequence} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(append(b, byte(len(h.name))), h.name...)
}

// read returns what follows the header, and the frame's own bytes in it.
func (h *frameHeader) read(b []byte, magic uint32) (rest, typeFields []byte, err error) {
	if len(b) < frameHeadSize {
		return nil, nil, errShort
	}
	if binary.LittleEndian.Uint32(b) != magic {
		return nil, nil, errMagic
	}
	h.cluster = binary.LittleEndian.Uint64(b[8:])
	h.senderStart = binary.LittleEndian.Uint64(b[16:])
	h.receiverStart = binary.LittleEndian.Uint64(b[24:])
	h.sequence = binary.LittleEndian.Uint64(b[frameSequence:])
	n := int(b[frameHeadSize-1])
	typeFields, rest = b[4:8], b[frameHeadSize:]
	if n < 1 || n > MaxName {
		return nil, nil, errName
	}
	if n > len(rest) {
		return nil, nil, errShort
	}
	h.name = rest[:n]
	return rest[n:], typeFields, nil
}
