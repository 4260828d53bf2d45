package replay

import (
	"encoding/binary"

	"github.com/stint-limiter/stint/bucket"
)

// A hits has the times at which one caller has spent hits, and how many each time.
//
// Each time takes a number: the time since the last one, and two bits. Most logs have whole
// seconds, so bit 0 says that the time is in seconds and not in microseconds. Bit 1 says that
// another number follows, with the hits. Without it, one hit was spent.
//
// 0 hits are an attempt that did not count after all, because of the API's answer: it needed room
// for a hit, and gave it back.
type hits struct {
	total  uint64 // the most that a limit may need, with room for an attempt
	last   bucket.Instant
	log    []byte
	missed bool     // there was an attempt that did not count
	values []uint32 // one for each time, if the rule counts different values (table.Want.Value)
}

const (
	inSeconds = 1 << iota
	hasCount
	flagBits = iota
)

const second = 1_000_000

// add notes hits at a time that is not before the last one. It returns by how much the memory has
// grown.
func (h *hits) add(at bucket.Instant, n uint64) int {
	since, before := uint64(at-h.last), cap(h.log)
	v := since << flagBits
	if since%second == 0 {
		v = since/second<<flagBits | inSeconds
	}
	if n != 1 {
		v |= hasCount
	}
	h.log = binary.AppendUvarint(h.log, v)
	if n != 1 {
		h.log = binary.AppendUvarint(h.log, n)
	}
	h.last = at
	h.total += n
	if n == 0 && !h.missed {
		h.missed = true
		h.total++
	}
	return cap(h.log) - before
}

// addValue notes the value that came with the last hits. It returns by how much the memory has grown.
func (h *hits) addValue(value uint32) int {
	before := h.size()
	h.values = append(h.values, value)
	return h.size() - before
}

func (h *hits) size() int { return cap(h.log) + 4*cap(h.values) }

// all yields the times in their order.
func (h *hits) all(yield func(at bucket.Instant, n uint64) bool) {
	at := bucket.Instant(0)
	for log := h.log; len(log) > 0; {
		v, size := binary.Uvarint(log)
		log = log[size:]
		since, n := bucket.Instant(v>>flagBits), uint64(1)
		if v&inSeconds != 0 {
			since *= second
		}
		if v&hasCount != 0 {
			n, size = binary.Uvarint(log)
			log = log[size:]
		}
		at += since
		if !yield(at, n) {
			return
		}
	}
}
