//go:build !linux

// Package acceptqueue closes listeners without losing callers that have just connected.
package acceptqueue

import "net"

// Listen returns the listener as it is: only Linux can have its queue emptied as it closes.
func Listen(l net.Listener) net.Listener { return l }
