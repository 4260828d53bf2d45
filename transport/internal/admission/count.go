package admission

import (
	"sync/atomic"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
)

// Counters count what a door has answered: see door.Stats. A door changes them once for a call, and
// not for each check, because all cores share them.
type Counters struct {
	OK, Allowed, Denied, Bad, TooLarge, Unavailable Counter
	Unplanned, Missing, Unmatched, Rendered, Checks Counter
	Via                                             [transport.Vias]Counter
}

// A Counter never gets lower.
type Counter struct{ atomic.Uint64 }

// AddIf counts something if it has happened.
func (n *Counter) AddIf(happened bool) {
	if happened {
		n.Add(1)
	}
}

// AddAll counts so many things at once.
func (n *Counter) AddAll(things uint64) {
	if things > 0 {
		n.Add(things)
	}
}

// Stats returns the counters.
func (n *Counters) Stats() door.Stats {
	s := door.Stats{
		OK: n.OK.Load(), Allowed: n.Allowed.Load(), Denied: n.Denied.Load(), Bad: n.Bad.Load(), TooLarge: n.TooLarge.Load(), Unavailable: n.Unavailable.Load(),
		Unplanned: n.Unplanned.Load() + n.Missing.Load(), Missing: n.Missing.Load(), Unmatched: n.Unmatched.Load(), Rendered: n.Rendered.Load(), Checks: n.Checks.Load(),
	}
	for i := range s.Via {
		s.Via[i] = n.Via[i].Load()
	}
	return s
}
