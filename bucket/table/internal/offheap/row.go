// Package offheap provides large arrays that grow and shrink in place.
//
// Growing an array must neither leave garbage of its own size nor stall its users for long. So a
// [Row] of more than a page lives in a space: a reserved range of virtual addresses that is longer
// than the row. The kernel allocates a page on its first write, so the row uses no more memory than
// its length.
//
// A row that has filled its space moves to one four times as long, so it is copied once per
// fourfold growth.
//
// Short rows are on the Go heap, as are all rows on systems without address reservation
// (space_other.go).
package offheap

import (
	"runtime"
	"unsafe"
)

// A Row is a resizable array. Its items must not contain pointers, because the garbage collector
// does not scan spaces.
type Row[T any] struct {
	Items []T
	space *space // nil if the items are on the heap
}

// pageBytes is the size of a page. Rows up to this size are on the heap, where they waste no
// partial page.
const pageBytes = 4096

func size[T any]() int {
	var item T
	return int(unsafe.Sizeof(item))
}

// Round rounds a length up to one that a row should have: a power of two from 8 on, then whole pages.
func Round[T any](n int) int {
	onPage := pageBytes / size[T]()
	for k := 8; k < onPage; k *= 2 {
		if n <= k {
			return k
		}
	}
	return (n + onPage - 1) / onPage * onPage
}

// Resize sets the length of the row. New items are zero, and items that are cut off must be zero.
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
	bytes   []byte // zero beyond the end of the row
	cleanup runtime.Cleanup
}

// reserve returns a space of at least n bytes, or nil if there is none.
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
	runtime.KeepAlive(s) // otherwise the cleanup could free it a second time
}
