package client

import (
	"encoding/binary"
	"encoding/hex"
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport/protocol/msgpack"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// With RetryOnce, a stream gives an automatic ID (see wire.AutoIDPrefix) to each check that would otherwise count twice.
// A node may ignore that ID, so the check is still resent only once.

const (
	// maxAutoIDs is for one stream and second. A node uses far fewer, and parses a check without one faster.
	maxAutoIDs = 10 * wire.MaxAutoIDsPerSecond
	// maxAutoIDBytes is what an ID adds to an encoded check, at most.
	maxAutoIDBytes = 32
)

// assignAutoIDs gives the new calls in flight their IDs.
func (l *stream) assignAutoIDs(now int64) {
	if second := now / int64(time.Second); second != l.autoIDSecond {
		l.autoIDSecond, l.autoIDs = second, 0
	}
	if l.autoIDs >= maxAutoIDs || l.c.cfg.Retry != RetryOnce {
		return
	}
	size := 0
	for _, k := range l.inFlight {
		size += k.maxSize() + len(k.items)*maxAutoIDBytes
	}
	if size > maxBatchBytes {
		return
	}
	for _, k := range l.inFlight {
		for i := range k.items {
			if item := &k.items[i]; item.hits > 0 && !item.idempotent {
				item.autoID, k.hasAutoIDs = nextID(), true
				l.autoIDs++
			}
		}
	}
}

// retryHeaders returns the header lines that describe earlier attempts of the calls in flight.
func (l *stream) retryHeaders() (lines string) {
	if slices.ContainsFunc(l.inFlight, func(k *call) bool { return k.retried && k.hasAutoIDs }) {
		lines = wire.ResentHeader + ": true\r\n"
	}
	if !l.replacesUndecided {
		return lines
	}
	var digits []byte
	for _, k := range l.inFlight {
		for i := range k.items {
			digit := byte('0')
			if k.items[i].isInUsage {
				digit = '1'
			}
			digits = append(digits, digit)
		}
	}
	return lines + wire.UndecidedHeader + ": " + string(digits) + "\r\n"
}

// headWith returns the head of a request with further header lines.
func (n *node) headWith(lines ...string) []byte {
	if n.c.routes != nil {
		lines = append(lines, wire.HoldersHeader+": true\r\n")
	}
	return newHead(wire.Path, wire.TypeMsgpack, n.hostPort, n.c.cfg.Token, lines...)
}

// appendChecks appends the checks of a call as a node gets them.
func appendChecks(b []byte, k *call) []byte {
	if !k.hasAutoIDs {
		return append(b, k.buf...)
	}
	for i := range k.items {
		item, mapStart := &k.items[i], len(b)
		switch check := k.buf[item.from:item.to]; {
		case item.autoID == 0:
			b = append(b, check...)
		case item.hasAttributes():
			b = appendWithIDAttribute(b, check, item.autoID)
		default:
			b = appendAutoID(appendField(append(b, check...), mapStart, "\xa2id"), item.autoID)
		}
	}
	return b
}

// appendWithIDAttribute appends a check whose first field is "attributes", and adds the ID to those.
func appendWithIDAttribute(b, check []byte, id uint64) []byte {
	const head = len("\x81\xaaattributes")
	r := msgpack.Reader{B: check[head:]}
	attributes := r.Map()
	if attributes == wire.MaxAttributes {
		return append(b, check...)
	}
	b = msgpack.AppendMap(append(b, check[:head]...), attributes+1)
	b = appendAutoID(msgpack.AppendString(b, wire.AutoIDAttribute), id)
	return append(b, r.B...)
}

func appendAutoID(b []byte, id uint64) []byte {
	var raw [8]byte
	binary.BigEndian.PutUint64(raw[:], id)
	b = append(b, 0xa0|byte(len(wire.AutoIDPrefix)+2*len(raw))) // a short string
	return hex.AppendEncode(append(b, wire.AutoIDPrefix...), raw[:])
}
