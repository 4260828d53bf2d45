package lifetime

import "time"

// An Incident is something that a node must know, and that belongs to the record of no request. It is
// an [*Outage] or a [FullQueue].
type Incident interface{ isIncident() }

// An IncidentSink is a [RecordSink] that also takes incidents. A node is one, and a client is not.
type IncidentSink interface {
	RecordIncident(Incident)
}

// An Outage is a time in which a client has let requests pass that no node has decided.
type Outage struct {
	// ID is the same if the client repeats its report.
	ID string
	// First and Last are when the first and the last request passed.
	First, Last time.Time
	Requests    int64
	// Timeouts is how many of the requests a node may have counted, and answered too late.
	Timeouts int64
	// Policy, Rule and Key are empty unless all the requests are known to share them.
	Policy, Rule, Key string
}

// A FullQueue says that a request could not wait, because its integration has too many waiters. The
// request still has a record of its own.
type FullQueue struct{}

func (*Outage) isIncident()   {}
func (FullQueue) isIncident() {}
