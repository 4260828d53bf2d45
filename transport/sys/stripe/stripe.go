// Package stripe spreads a lock or a count that every request changes, and that is seldom read as a whole, over many copies.
package stripe

import (
	"iter"
	"math/rand/v2"
)

const (
	copies = 64
	// cacheLine is the largest among common processors.
	cacheLine = 128
)

// A Set has copies of a value, no two of which share a cache line. The zero value is ready to use.
type Set[T any] struct {
	stripes [copies]struct {
		value T
		_     [cacheLine]byte
	}
}

// Any returns a random copy.
func (s *Set[T]) Any() *T { return &s.stripes[rand.N(copies)].value }

// All returns the copies, always in the same order.
func (s *Set[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for i := range s.stripes {
			if !yield(&s.stripes[i].value) {
				return
			}
		}
	}
}
