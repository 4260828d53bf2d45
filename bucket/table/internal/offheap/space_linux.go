package offheap

import (
	"math/bits"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

const (
	// minSpace is the size of the smallest space. The others are 4, 16, 64 or 256 times as large,
	// up to 8 MiB.
	minSpace   = 32 << 10
	spaceSizes = 5 // how many lengths there are
	// reservation is how many bytes of addresses are reserved at once. They take no memory.
	reservation = 64 << 20
)

// spaces is the free list. The addresses of unused spaces stay reserved, but their memory is
// returned to the kernel immediately.
var spaces spaceList

type spaceList struct {
	mu   sync.Mutex // protects following fields
	free [spaceSizes][][]byte
	rest []byte // the rest of the last reservation; abandoned if too short, which wastes only addresses
}

// take returns a zeroed space of at least n bytes. If it returns nil, the caller uses the heap.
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

// put frees a whole space from take. It need not be zeroed.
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

// freeMemory zeroes part of a space, and returns the whole pages in it to the kernel. The part need
// not be page-aligned.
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
