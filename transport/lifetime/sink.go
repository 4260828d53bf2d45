package lifetime

import "github.com/stint-limiter/stint/transport"

// A RecordSink gets the records of the requests whose [Booking] it has accepted. It is a node, or a client
// that sends them to one.
type RecordSink interface {
	// Record does not block. A sink that has yet to send the record sets its Delivery.
	Record(*Record)
	// Running adds to the number of allowed requests that have no record yet, which a crash would
	// lose. An integration adds 1 when such a request starts, and -1 after its Record.
	Running(delta int)
}

// A Node is a Checker in the same process, which keeps the records.
type Node interface {
	transport.Checker
	transport.Blocker
	transport.BlockWatcher
	RecordSink
}

// A Delivery is the way of a record to a node in another process. Both channels are also closed when
// waiting is of no use, as in an outage.
type Delivery struct {
	// Sent is closed when the record has left this process, so that it survives an exit.
	Sent <-chan struct{}
	// Booked is closed when a node has confirmed the record.
	Booked <-chan struct{}
}

// LeavesUnrecorded reports whether a node must keep the checks of r out of its records. If they carry a
// booking, the node accepts it.
func LeavesUnrecorded(r *transport.Request, node RecordSink) bool {
	if r.Unrecorded {
		return true
	}
	booking := BookingOf(r)
	if booking == nil || !booking.Owns(r) {
		return false
	}
	booking.Accept(node)
	return true
}
