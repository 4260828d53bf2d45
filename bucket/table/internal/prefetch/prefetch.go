//go:build amd64 || arm64

// Package prefetch asks the processor to load memory before it is needed. Go has no function for that.
package prefetch

import "unsafe"

// Line asks for the cache line at p, and does not wait for it.
//
//go:noescape
func Line(p unsafe.Pointer)
