//go:build !amd64 && !arm64

// Package prefetch asks the processor to load memory before it is needed. Go has no function for that.
package prefetch

import "unsafe"

// Line does nothing: there is no assembly for this processor.
func Line(unsafe.Pointer) {}
