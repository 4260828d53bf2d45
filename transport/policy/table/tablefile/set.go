package tablefile

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"
)

// A Set numbers distinct strings from 0, in the order in which they were added. A Go map would take
// three times the memory, and the garbage collector would have to follow a pointer for each string.
//
// The zero Set is empty. It is safe for concurrent use once nothing is added any more.
type Set struct {
	text []byte   // the strings, one after another
	ends []uint32 // where each of them ends in text
	// slots is a hash table with linear probing, which is at most half full. A free slot is 0. Any other has the
	// number of a string plus 1 in its numberMask. Its remaining bits are from the string's hash, so that a search
	// rarely waits for the memory of another string.
	slots []uint32
}

// numberMask also bounds the strings of a Set.
const numberMask = 1<<24 - 1

var setSeed = maphash.MakeSeed()

// SetEntryBytes is the memory for a string of a Set, without its text.
const SetEntryBytes = 12

// Reserve makes room for n strings with this many bytes in all.
func (s *Set) Reserve(n, size int) {
	s.text, s.ends = append(make([]byte, 0, size), s.text...), append(make([]uint32, 0, n), s.ends...)
	s.rehash(2 * n)
}

func (s *Set) rehash(slots int) {
	s.slots = make([]uint32, slots)
	for i := range s.ends {
		slot, tag := s.slotOf(s.At(i))
		*slot = tag | uint32(i+1)
	}
}

// TextBytes returns the total length of the strings.
func (s *Set) TextBytes() int { return len(s.text) }

// Len returns the number of strings.
func (s *Set) Len() int { return len(s.ends) }

// At returns a string. The caller must not modify it.
func (s *Set) At(i int) []byte {
	var from uint32
	if i > 0 {
		from = s.ends[i-1]
	}
	return s.text[from:s.ends[i]:s.ends[i]]
}

// Find returns the number of a string, or -1.
func (s *Set) Find(text []byte) int {
	if len(s.slots) == 0 {
		return -1
	}
	slot, _ := s.slotOf(text)
	return int(*slot&numberMask) - 1
}

// slotOf returns the slot that has a string, or the free one where it belongs. tag has its bits beyond numberMask.
func (s *Set) slotOf(text []byte) (_ *uint32, tag uint32) {
	hash := maphash.Bytes(setSeed, text)
	tag = uint32(hash) &^ numberMask
	for i, _ := bits.Mul64(hash, uint64(len(s.slots))); ; i++ {
		if i == uint64(len(s.slots)) {
			i = 0
		}
		slot := &s.slots[i]
		if *slot == 0 || (*slot&^numberMask == tag && bytes.Equal(s.At(int(*slot&numberMask)-1), text)) {
			return slot, tag
		}
	}
}

// Add returns the number of a string, which it adds unless the set has it.
func (s *Set) Add(text string) (i int, isNew bool) {
	if 2*len(s.ends) >= len(s.slots) {
		s.rehash(max(2*len(s.slots), 8))
	}
	from := len(s.text)
	s.text = append(s.text, text...)
	slot, tag := s.slotOf(s.text[from:])
	if *slot != 0 {
		s.text = s.text[:from]
		return int(*slot&numberMask) - 1, false
	}
	s.ends = append(s.ends, uint32(len(s.text)))
	*slot = tag | uint32(len(s.ends))
	return len(s.ends) - 1, true
}

// Equal reports whether two sets have the same strings in the same order.
func (s *Set) Equal(other *Set) bool {
	return bytes.Equal(s.text, other.text) && slices.Equal(s.ends, other.ends)
}

// Bytes returns the memory of the set.
func (s *Set) Bytes() int { return cap(s.text) + 4*(cap(s.ends)+len(s.slots)) }
