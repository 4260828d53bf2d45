package offheap

import (
	"math/bits"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

const (
	// minSpace is how many bytes the shortest space has. Others have 4, 16, 64 or 256 times as
	// many, up to 8 MiB.
	minSpace   = 32 << 10
	spaceSizes = 5 // how many lengths there are
	// reservation is how many bytes of addresses are reserved at once. They take no memory.
	reservation = 64 << 20
)

// spaces has the spaces that are not in use. Their addresses stay reserved. Memory that a row no
// longer needs goes back to the system at once.
var spaces spaceList

type spaceList struct {
	mu   sync.Mutex // protects following fields
	free [spaceSizes][][]byte
	rest []byte // what is left of the last reservation; if it is too short, it is given up: it is only addresses
}

// take returns a space of at least n bytes, all 0. nil: there is none, and the caller uses the heap.
func (s *spaceList) take(n int) []byte {
	size, k := minSpace, 0
	for size < n {
		size, k = size*4, k+1
	}
	if k >= spaceSizes || bits.UintSize < 64 { // with 32 bits, addresses are scarce
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if free := s.free[k]; len(free) > 0 {
		b := free[len(free)-1]
		s.free[k] = free[:len(free)-1]
		return b
	}
	if len(s.rest) < size {
		b, err := syscall.Mmap(-1, 0, reservation, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_ANON|syscall.MAP_PRIVATE|syscall.MAP_NORESERVE)
		if err != nil {
			return nil // the process may have no more addresses
		}
		// A huge page would give memory to the unused ends of many spaces.
		_ = syscall.Madvise(b, syscall.MADV_NOHUGEPAGE)
		s.rest = b
	}
	b := s.rest[:size:size]
	s.rest = s.rest[size:]
	return b
}

// put takes back a whole space that take has returned. It may have any contents.
func (s *spaceList) put(b []byte) {
	freeMemory(b)
	k := 0
	for size := minSpace; size < len(b); size *= 4 {
		k++
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free[k] = append(s.free[k], b)
}

var systemPage = os.Getpagesize()

// freeMemory sets a part of a space to 0, and returns its memory to the system. It can only do so
// for whole pages, and the part may begin or end inside of one.
func freeMemory(b []byte) {
	first := -int(uintptr(unsafe.Pointer(&b[0]))) & (systemPage - 1)
	end := first + max(len(b)-first, 0)/systemPage*systemPage
	if first >= end || syscall.Madvise(b[first:end], syscall.MADV_DONTNEED) != nil {
		clear(b)
		return
	}
	clear(b[:first])
	clear(b[end:])
}
