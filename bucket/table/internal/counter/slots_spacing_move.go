package counter

import "github.com/stint-limiter/stint/bucket"

// SpacingRecord exports the spacing of an entry that has one, as a fixed window with another ID. The lowest bit of each
// word of its data is 0.
func (e *Entry) SpacingRecord(id ID, left bucket.Instant) Record {
	spacing, _ := e.spacing()
	g := e.layout()
	newest := g.Slot(e.Expiry() - e.Span())
	return Record{ID: id, Header: uint64(left)<<expiryShift | uint64(Fixed), Data: g.ExportSpacing(spacing, &e.data, newest+1)}
}

// ImportSpacing gives an entry, which was imported from r at now, the spacing that was exported together with r.
// Its slots begin no earlier than they did at the exporter, so no deadline is earlier either.
func (e *Entry) ImportSpacing(r, spacing *Record, now bucket.Instant) {
	g, leads := e.layout(), spacing.Data
	newest, phase := e.newestSlotOfRecord(now+r.Left()-e.Span(), r.Header>>recordParamShift&0xff)
	if hasJoinedTheSlotBefore := e.Expiry()-e.Span() < g.Start(newest); hasJoinedTheSlotBefore {
		g.ForgetLead(&leads, g.SlotCount()-2)
	}
	e.tagSpacing(g.ImportSpacing(&e.data, &leads, newest+1, phase), phase)
}
