package tablefile

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// Comparing two strings of a large Set waits for memory. So the sort puts a few bytes of each string above its
// number, and sorts those integers. Then it does the same with the next bytes, for each group that is still equal.

const (
	// sortedBytes is how many bytes of a string fit above numberMask.
	sortedBytes = 5
	// fewStrings is the size of a group that is sorted by comparing its strings.
	fewStrings = 8
	// maxSortLevels bounds the recursion, which long strings would make deep.
	maxSortLevels = 32
)

// Sorted returns the numbers of the strings, in the order of bytes.Compare.
func (s *Set) Sorted() []uint64 {
	numbers := make([]uint64, s.Len())
	for i := range numbers {
		numbers[i] = uint64(i)
	}
	s.sort(numbers, 0, maxSortLevels)
	return numbers
}

// sort orders the numbers of strings that are equal before an offset, if they are padded with zeros.
func (s *Set) sort(numbers []uint64, offset, levels int) {
	if len(numbers) <= fewStrings || levels == 0 {
		slices.SortFunc(numbers, func(a, b uint64) int { return bytes.Compare(s.At(int(a)), s.At(int(b))) })
		return
	}
	offset += s.commonPrefix(numbers, offset)
	for i, number := range numbers {
		var word [8]byte
		copy(word[:sortedBytes], s.from(number, offset))
		numbers[i] |= binary.BigEndian.Uint64(word[:])
	}
	slices.Sort(numbers)
	for len(numbers) > 0 {
		equal, first := 0, numbers[0]&^numberMask
		for equal < len(numbers) && numbers[equal]&^numberMask == first {
			numbers[equal] &= numberMask
			equal++
		}
		if equal > 1 {
			s.sort(numbers[:equal], offset+sortedBytes, levels-1)
		}
		numbers = numbers[equal:]
	}
}

// commonPrefix returns how many bytes some strings have in common from an offset on.
func (s *Set) commonPrefix(numbers []uint64, offset int) int {
	prefix := s.from(numbers[0], offset)
	for i := 1; i < len(numbers) && len(prefix) > 0; i++ {
		text, common := s.from(numbers[i], offset), 0
		for common < min(len(text), len(prefix)) && text[common] == prefix[common] {
			common++
		}
		prefix = prefix[:common]
	}
	return len(prefix)
}

// from returns the rest of a string, which is empty if the string ends before the offset.
func (s *Set) from(number uint64, offset int) []byte {
	text := s.At(int(number))
	return text[min(offset, len(text)):]
}
