package client

import (
	"math/bits"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// A request of the middleware may take several checks: one for each rule, stages, retries, a rollback, a
// settlement. Even a single check may be sent to two nodes, and both would book it. So the checks are sent
// unrecorded, and the request's record goes to wire.RecordsPath, where it counts once.

// bookingToAccept returns the booking of r if the client will send its record, or else nil.
func (c *Client) bookingToAccept(r *transport.Request) *lifetime.Booking {
	booking := lifetime.BookingOf(r)
	if booking == nil || r.Unrecorded {
		return nil
	}
	booking.NoteRemote()
	if !booking.OneRequest || !booking.Owns(r) || !c.records.route.isOpen() {
		return nil
	}
	return booking
}

// appendRecord appends a record, with a check for each part.
func appendRecord(b []byte, r *lifetime.Record) []byte {
	start := len(b)
	b = appendDetails(append(b, "\x81\xa7details"...), r)
	b = msgpack.AppendString(appendField(b, start, "\xa6ending"), r.Ending.String())
	number := func(field string, n uint64) {
		if n > 0 {
			b = msgpack.AppendUint(appendField(b, start, field), n)
		}
	}
	number("\xa2id", r.ID)
	number("\xa6status", uint64(r.Status))
	if !r.DecidedAt.IsZero() {
		number("\xa6age_ms", uint64(max(time.Since(r.DecidedAt).Milliseconds(), 0)))
	}
	if r.Scope != lifetime.OneRequest {
		b = msgpack.AppendString(appendField(b, start, "\xa5scope"), r.Scope.String())
	}
	if len(r.Unlimited) > 0 {
		b = msgpack.AppendArray(appendField(b, start, "\xa9unlimited"), len(r.Unlimited))
	}
	for _, u := range r.Unlimited {
		b = msgpack.AppendString(append(b, "\x85\xa6policy"...), u.Policy)
		b = msgpack.AppendString(append(b, "\xa4rule"...), u.Rule)
		b = msgpack.AppendString(append(b, "\xa3key"...), u.Key)
		b = msgpack.AppendUint(append(b, "\xa4hits"...), uint64(u.Hits))
		b = msgpack.AppendBool(append(b, "\xa6repeat"...), u.IsRepeat)
	}
	b = appendField(b, start, "\xa6checks\xdc\x00\x00")
	count, parts := len(b)-2, 0
	for i := range r.Checks {
		for todo := allLimits(&r.Checks[i]); todo != 0; parts++ {
			part := nextPart(&r.Checks[i], todo)
			b = appendRecordedPart(b, r, i, part)
			todo &^= part
		}
	}
	b[count], b[count+1] = byte(parts>>8), byte(parts)
	return b
}

// asAnnounced returns an encoded record with lifetime.Record.WasAnnounced. Only the queue knows whether it
// had room for the announcement.
func asAnnounced(record []byte) []byte {
	return append(appendField(slices.Clone(record), 0, "\xa9announced"), 0xc3) // true
}

// causeToSend returns a cause that nodes of 0.12.0 know. They refuse a whole batch for any other.
func causeToSend(cause lifetime.Cause) lifetime.Cause {
	if cause == lifetime.Spelling || cause == lifetime.CallerUntrusted {
		return lifetime.CostUnreadable // it also makes an estimate, and lists rules
	}
	return cause
}

func appendRecordedPart(b []byte, r *lifetime.Record, i int, part uint64) []byte {
	check, d := &r.Checks[i], &r.Decisions[i]
	start, limits := len(b), limitsOfPart(check, part)
	var key [transport.MaxKey]byte
	b, _, _ = appendCheck(b, appendRuleKey(key[:0], &limits[0], check.Key), limits, check.Hits, 0, false, jobOf{})
	flag := func(field string, isSet bool) {
		if isSet {
			b = append(appendField(b, start, field), 0xc3) // true
		}
	}
	if isBlock(&limits[0]) { // its hits only serve to exceed the limit
		b = msgpack.AppendUint(appendField(b, start, "\xa4cost"), 1)
	} else if len(r.Costs) > 0 {
		b = msgpack.AppendUint(appendField(b, start, "\xa4cost"), uint64(r.Costs[i]))
		flag("\xa8estimate", r.IsEstimate[i])
		flag("\xa8refunded", r.Costs[i] == 0 && !r.CountsAsRequest(i))
	}
	if a := r.Assumptions.Of(i); a.Exists() && d.Allowed {
		b = msgpack.AppendString(appendField(b, start, "\xa7assumed\x82\xa5cause"), string(causeToSend(a.Cause)))
		b = msgpack.AppendString(append(b, "\xa7subject"...), a.Subject)
	}
	flag("\xa7reserve", check.Op == bucket.Reserve)
	if check.Op == bucket.Reserve && check.Refundable != bucket.RefundableHits {
		b = msgpack.AppendString(appendField(b, start, "\xaarefundable"), wire.RefundableNames[check.Refundable])
	}
	if check.Tenant != nil {
		b = msgpack.AppendString(appendField(b, start, "\xa6tenant"), check.Tenant.Name)
	}
	if d.Via == transport.ViaUnavailable || d.Via == transport.ViaFull {
		b = msgpack.AppendString(appendField(b, start, "\xa3via"), d.Via.String())
	}
	flag("\xaawould_deny", d.Shadowed&part != 0)
	by := d.By
	if by < 0 { // the failure mode's denial counts under the first rule that is enforced
		by = slices.IndexFunc(check.Limits, func(l transport.Limit) bool { return !l.Shadow })
	}
	if by < 0 || part&(1<<by) == 0 {
		return b
	}
	flag("\xa6denied", !d.Allowed)
	if d.By >= 0 {
		b = msgpack.AppendUint(appendField(b, start, "\xa2by"), uint64(bits.OnesCount64(part&(1<<by-1))))
		b = msgpack.AppendUint(appendField(b, start, "\xa5limit"), uint64(d.Limit))
		b = msgpack.AppendUint(appendField(b, start, "\xa9remaining"), uint64(d.Remaining))
	}
	return b
}
