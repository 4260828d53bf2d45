package historyservice

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// RecordIncident gives reports a gap. It returns false for a repeat.
func (h *Service) RecordIncident(in usagehistory.Incident) (isNew bool) {
	return h.history.RecordIncident(in)
}

// NoteGateway records that a gateway calls this node.
func (h *Service) NoteGateway() { h.history.NoteGateway() }

// RecordGivenUp gives reports a gap for the requests that gateways have given up while they waited for this node.
func (h *Service) RecordGivenUp(from, to time.Time, requests int64) {
	in := usagehistory.Incident{Kind: usagehistory.GivenUp, From: from, To: to, Requests: requests}
	if to.Sub(from) <= usagehistory.MaxHiccup {
		in.Kind = usagehistory.TimedOut
	}
	h.RecordIncident(in)
}

// RecordFrozen gives reports a gap for checks that a stall of this node has left in doubt.
func (h *Service) RecordFrozen(from, to time.Time, checks int64) {
	h.RecordIncident(usagehistory.Incident{Kind: usagehistory.Frozen, From: from, To: to, Requests: checks})
	h.saver.SaveNow()
	h.toReplicate.send()
}

// RecordOutage gives reports a gap for the requests that a client has let pass undecided.
func (h *Service) RecordOutage(o *lifetime.Outage) {
	in := usagehistory.Incident{
		Kind: usagehistory.Undecided, ID: o.ID, From: o.First, To: o.Last, Requests: o.Requests, Policy: o.Policy, Key: o.Key,
	}
	if o.Policy != "" || o.Rule == transport.Inline { // otherwise the rule may be that of any policy
		in.Rule = o.Rule
	}
	if o.Timeouts == o.Requests && o.Last.Sub(o.First) <= usagehistory.MaxHiccup {
		in.Kind = usagehistory.TimedOut
	}
	if !h.RecordIncident(in) {
		return
	}
	// The client forgets the outage now, and a node without requests would have no gap if it crashed.
	h.saver.SaveNow()
	h.toReplicate.send()
	if in.Kind == usagehistory.TimedOut {
		return
	}
	h.warnOfOutage.Do(func() {
		h.log.Warn("a client has let requests pass undecided", "requests", o.Requests, "from", o.First, "to", o.Last,
			"hint", "usage reports have a gap for them; stint usage lists the outages of all clients")
	})
}
