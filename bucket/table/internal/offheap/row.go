// Package offheap has long rows of memory that grow and shrink in place.
//
// A row that grows must neither leave garbage as large as itself nor stop its users for long. So a
// row of more than a page lies in a space: a range of addresses that is longer than the row. The
// system gives a page its memory when something is first written there. So the row takes no more
// memory than its length.
//
// When the row has filled its space, it moves to one that is four times as long. That copies it,
// once for each fourfold growth.
//
// Short rows lie on Go's heap, and so do all rows where the system reserves no addresses
// (space_other.go).
package offheap

import (
	"runtime"
	"unsafe"
)

// A Row is a row of items without pointers: the garbage collector does not look into spaces.
type Row[T any] struct {
	Items []T
	space *space // where they lie; nil: on the heap
}

// pageBytes is the size of a page of memory. A row that is not longer is on the heap: it would
// waste a part of the page.
const pageBytes = 4096

func size[T any]() int {
	var item T
	return int(unsafe.Sizeof(item))
}

// Round returns how long a row is that needs so many items: a power of two from 8 on, then whole pages.
func Round[T any](n int) int {
	onPage := pageBytes / size[T]()
	for k := 8; k < onPage; k *= 2 {
		if n <= k {
			return k
		}
	}
	return (n + onPage - 1) / onPage * onPage
}

// Resize makes the row n items long. New items are zero. So must be those that are cut off.
func (r *Row[T]) Resize(n int) {
	if n == len(r.Items) {
		return
	}
	bytes := n * size[T]()
	if r.space != nil && pageBytes < bytes && n <= cap(r.Items) {
		if n < len(r.Items) {
			freeMemory(bytesOf(r.Items[n:]))
		}
		r.Items = r.Items[:n]
		return
	}
	from, was := r.Items, r.space
	r.Items, r.space = nil, nil
	if bytes > pageBytes {
		r.space = reserve(bytes)
		if r.space != nil {
			all := r.space.bytes
			r.Items = unsafe.Slice((*T)(unsafe.Pointer(&all[0])), len(all)/size[T]())[:n]
		}
	}
	if r.Items == nil && n > 0 {
		r.Items = make([]T, n)
	}
	copy(r.Items, from)
	if was != nil {
		was.free()
	}
}

func bytesOf[T any](items []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(&items[0])), len(items)*size[T]())
}

// A space is a range of addresses for one row.
type space struct {
	bytes   []byte // those behind the row are 0
	cleanup runtime.Cleanup
}

// reserve returns a space for a row of so many bytes and more, or nil if there is none.
func reserve(n int) *space {
	bytes := spaces.take(n)
	if bytes == nil {
		return nil
	}
	s := &space{bytes: bytes}
	s.cleanup = runtime.AddCleanup(s, spaces.put, bytes)
	return s
}

// free gives the space to other rows. The caller must not use its items afterwards.
func (s *space) free() {
	s.cleanup.Stop()
	spaces.put(s.bytes)
	runtime.KeepAlive(s) // until here, or the collector would free it as well
}
