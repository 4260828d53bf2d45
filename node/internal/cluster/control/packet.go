package control

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A packet is a version byte followed by messages. A message is its kind (1 byte) and its fields
// (messages.go):
//
//	start IDs, rounds       8 bytes, little-endian
//	partitions              2 bytes, little-endian
//	epochs, counts, times   varints
//	entries                 a byte of flags, then the export as package table encodes it, if any
//	names                   1 byte: 0 for no name, or n for the n-th name that this packet has
//	                        defined. 255 is followed by the length (1 byte) and the bytes, and
//	                        defines the next name, up to 254
//
// A packet has few names and many messages, and a known name takes one byte. That is why it is not
// MessagePack, which queries use (package peer).
const (
	packetVersion = 1

	newName  = 255
	maxNames = newName - 1
)

// ErrUnreadable is wrapped by the error for a packet that cannot be decoded. Its text is sent back
// to the sender, which matches it (package node), so it must be the same in all releases.
var ErrUnreadable = errors.New("mail: cannot read packet")

var (
	errVersion = errors.New("unsupported packet version")
	errKind    = errors.New("unknown message type")
)

// visitorPool avoids an allocation per message. After a pause, a node encodes and decodes thousands
// of messages at once.
var visitorPool = sync.Pool{New: func() any { return &visitor{codecs: &codecs, index: map[string]byte{}} }}

// withVisitor calls use with a visitor that starts at the given bytes.
func withVisitor(how mode, b []byte, use func(f *visitor)) {
	f := visitorPool.Get().(*visitor)
	f.mode = how
	f.b = b
	f.err = nil
	f.size = 0
	f.names = f.names[:0]
	clear(f.index)
	use(f)
	f.b = nil
	visitorPool.Put(f)
}

// appendPacket appends a packet of messages to dst.
func appendPacket(dst []byte, messages []outMessage) []byte {
	size := 1
	for i := range messages {
		size += messages[i].size
	}
	dst = slices.Grow(dst, size) // a stream keeps no large buffer, and growing one in steps copies it many times
	withVisitor(writing, append(dst, packetVersion), func(f *visitor) {
		for i := range messages {
			m := &messages[i]
			f.b = append(f.b, byte(m.kind))
			codecs[m.kind].fields(f, m.m)
		}
		dst = f.b
	})
	return dst
}

// sizeOf returns an upper bound on the bytes of a message in a packet.
func sizeOf(kind Kind, m hold.Message) (size int) {
	withVisitor(sizing, nil, func(f *visitor) {
		codecs[kind].fields(f, m)
		size = 1 + f.size
	})
	return size
}

// readPacket decodes a packet and calls take with each message and the size of its fields, until a
// call fails. take owns the messages: nothing in them aliases the packet. Their partitions are
// below the given number.
func readPacket(b []byte, partitions int, take func(kind Kind, m hold.Message, size int) error) (err error) {
	if len(b) == 0 || b[0] != packetVersion {
		return fmt.Errorf("%w: %w; check that all members run the same release", ErrUnreadable, errVersion)
	}
	withVisitor(reading, b[1:], func(f *visitor) {
		f.partitions = partitions
		for len(f.b) > 0 && err == nil {
			at, kind := len(b)-len(f.b), Kind(f.next(1)[0])
			var m hold.Message
			f.size = 0
			if !kind.isValid() {
				f.fail(errKind)
			} else {
				m = codecs[kind].make()
				codecs[kind].fields(f, m)
			}
			if f.err != nil {
				err = fmt.Errorf("%w: message %v at byte %d of %d: %w", ErrUnreadable, kind, at, len(b), f.err)
				return
			}
			err = take(kind, m, f.size)
		}
	})
	return err
}
