package peer

import "time"

// completeBatch gives the answers of a batch to its checks. An error means that the rest of the answer
// cannot be read. Checks that were answered stay so.
func (l *stream) completeBatch(body []byte) (err error) {
	// Answers for one call mostly come in a row, and the call is told of them together.
	var call *Call
	completed, late := 0, 0
	defer func() { call.complete(completed) }()
	for i := range l.batch.entries {
		e, got := &l.batch.entries[i], &l.result
		got.Allowed.Each, got.Denied.Each = l.states[0][:0], l.states[1][:0]
		body, err = ReadResult(body, e.expected, got, &l.lastHolder)
		if err != nil {
			return err
		}
		if got.Code == Decided && got.Holder == "" { // a member that relays names the holder
			got.Holder = l.client.cfg.Peer.Name
		}
		if got.Lease.Hits > 0 {
			l.client.stats.Leases.Add(1)
		}
		queued := &l.flight[e.index]
		if !queued.claim() {
			late++
			l.reportLate(e, got)
			continue
		}
		check := queued.check
		check.Via = got.Via
		check.Holder = got.Holder
		check.HoldEpoch = got.HoldEpoch
		check.Lease = got.Lease
		switch {
		case check.Relayed != nil:
			check.Relayed.Result.copyFrom(got)
		case got.Code != Decided:
		case got.Granted > 0:
			copyOutcome(&check.Outcome, &got.Allowed)
		default:
			copyOutcome(&check.Outcome, &got.Denied)
		}
		check.Code = got.Code
		if queued.call != call {
			call.complete(completed)
			call, completed = queued.call, 0
		}
		completed++
	}
	if late > 0 {
		l.client.stats.Late.Add(uint64(late))
	}
	if len(body) != 0 {
		return ErrTrailing
	}
	return nil
}

// reportLate passes on what is still of use in the answer to a check that has expired.
func (l *stream) reportLate(e *batchEntry, got *Result) {
	p, b := l.client, &l.batch
	if got.Lease.Hits > 0 {
		p.stats.LeasesLost.Add(1)
		if p.cfg.LateLease != nil {
			p.cfg.LateLease(b.lateLimits[e.limitsAt:][:e.limits], got.Lease, got.HoldEpoch)
		}
	}
	denied := got.Code == Decided && got.Granted == 0
	if denied && e.denialHits > 0 && p.cfg.LateDenial != nil && p.stalls.Load() == b.stalls {
		sentAt := p.created.Add(time.Duration(b.builtAt))
		p.cfg.LateDenial(b.lateLimits[e.limitsAt:][:e.limits], e.denialHits, &got.Denied, got.HoldEpoch, sentAt)
	}
}

// fail answers those checks with a code that have no answer yet. The lane's goroutine and the sweep
// call it.
func (l *stream) fail(slots []queuedCheck, code Code) {
	count := &l.client.stats.Failed
	if code == Expired {
		count = &l.client.stats.Expired
	}
	for i := range slots {
		if queued := &slots[i]; queued.claim() {
			queued.check.Code = code
			count.Add(1)
			queued.call.complete(1)
		}
	}
}

// failAll fails all checks that wait in the lane. None of them was sent.
func (l *stream) failAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fail(l.flight[l.done:], Unsent)
	l.fail(l.queue, Unsent)
	clear(l.queue)
	l.queue = l.queue[:0]
	l.done = len(l.flight)
	l.sent = len(l.flight)
	l.building = false
}
