package resp

import (
	"net/netip"
	"sync/atomic"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/door"
)

// A Door executes commands. It holds the state that all connections share.
type Door struct {
	gate         *gate.Gate
	limits       *transport.LimitCache
	guard        Guard          // nil if no token is required
	outsiders    door.Outsiders // see Config
	unauthorized func(from netip.Addr, problem *transport.Problem)
	guardVersion atomic.Uint64 // incremented by Server.Forget
	warnForeign  rate.Sometimes
}

// Stats holds a server's counters. Allowed and Denied count CL.THROTTLE commands, and Bad counts
// error replies.
type Stats struct {
	door.Stats
	Refused     uint64 // connections refused at the connection limit
	Connections int64  // currently open
}

// count adds each decision of a batch to exactly one counter.
func (d *Door) count(decisions []transport.Decision) {
	var allowed, denied, unavailable uint64
	for i := range decisions {
		switch d := &decisions[i]; {
		case d.Via == transport.ViaUnavailable:
			unavailable++
		case d.Allowed:
			allowed++
		default:
			denied++
		}
	}
	n := &d.gate.Count
	n.Allowed.AddAll(allowed)
	n.Denied.AddAll(denied)
	n.Unavailable.AddAll(unavailable)
}
