package client

import (
	"bytes"
	"context"
	"math/bits"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// This file implements transport.Checker, so that a door can use a Client in place of a local node.
// A transport.Check can express more than the HTTP API, so some checks are split into parts:
//
//   - Rules. The API counts all limits under one rule, `inline`, whereas a policy counts each under
//     its own rule. The client therefore encodes the rule's name in the key and sends one part per
//     rule. The parts are all or nothing: if one is denied, the others are refunded, as
//     an integration does for several keys.
//   - Shadow limits. They are sent as parts whose denials are not enforced.
//   - Check.Each. The check is followed by one peek per limit.
//
// Some settings cannot be expressed in the API: denied attempts are never counted, shadow limits
// have no lockout, and every reservation is treated as an estimated cost (bucket.RefundableHits).

// A part describes which portion of a transport.Check an item carries.
type part struct {
	limits uint64 // the limits in this part: bit i is Check.Limits[i]; 0: all
	shadow bool   // they are shadow limits
	peek   bool   // the part only reads the state of one limit
}

var (
	_ transport.Checker = (*Client)(nil)
	_ lifetime.Remote   = (*Client)(nil)
)

// Remote reports true, except for memory://. It tells package middleware that nodes see only the keys of its checks, so
// it must query them separately for other blocks. Behind a Checker without this method, the middleware
// learns that from its first check.
func (c *Client) Remote() bool { return !c.isMemory }

// Check implements [transport.Checker]. If no node can decide a check, the check's own failure mode
// applies, or Config.OnError if it has none. [Local] also takes the place of a check's failing open.
func (c *Client) Check(r *transport.Request) {
	if c.isMemory {
		c.checkInMemory(r)
		return
	}
	unbooked := c.checkAtNodes(r)
	for i := range r.Checks {
		if c.decidesLocally(&r.Checks[i]) {
			c.local.complete(&r.Checks[i], &r.Decisions[i])
		}
	}
	if unbooked != nil {
		c.outages.noteChecks(r, unbooked)
	}
}

// checkAtNodes is Check without the local limits. It returns an error if the nodes should have booked the checks
// as they came, and did not respond.
func (c *Client) checkAtNodes(r *transport.Request) (unbooked error) {
	r.Decisions = slices.Grow(r.Decisions[:0], len(r.Checks))[:len(r.Checks)]
	deadline := int64(r.Deadline.Sub(c.startedAt))
	k, now := c.getCall(), c.now()
	if len(r.Checks) == 1 && caller.OriginOf(&r.Checks[0]) == transport.FromCode { // middleware.Limit has no option for a timeout
		deadline = now + int64(c.cfg.Timeout)
	}
	booking := c.bookingToAccept(r)
	isUnrecorded := r.Unrecorded || booking != nil
	hasSent := false
	flush := func() {
		var err error
		k, err = c.flushCall(r, k, deadline, isUnrecorded)
		if err != nil && !isUnrecorded {
			unbooked = err
		}
	}
	var held []int // indexes of the checks in k that have several parts, and so may need a refund
	for i := range r.Checks {
		check := &r.Checks[i]
		simple := isSimple(check)
		need := 1
		if !simple {
			need = 2 * len(check.Limits)
		}
		// A check must not be sent before a possible refund of an earlier check with the same key.
		full := len(k.items)+need > transport.MaxChecks || len(k.buf)+need*maxPlainCheckBytes > maxBatchBytes
		if full || (len(held) > 0 && sharesKey(r, held, check)) {
			hasSent = hasSent || len(k.items) > 0
			flush()
			now = c.now()
			held = held[:0]
		}
		first := len(k.items)
		var known Decision
		var is bool
		switch {
		case check.IsPause():
			k.addPause(check)
		case simple:
			job, hits := c.jobOfCheck(check, isUnrecorded)
			job.value, job.tenant = valueOf(check, check.Limits), tenantOf(check, check.Limits)
			job.waiter = c.waiterOf(check, 1<<len(check.Limits)-1)
			item := k.addCheck(c, check.Key, check.Limits, hits, check.Receipt, check.Hits > 0, job)
			known, is = c.findDenial(k, item, now)
		default:
			known, is = c.addParts(k, check, isUnrecorded, now)
		}
		for j := first; j < len(k.items); j++ {
			k.items[j].index = i
			k.items[j].mode, k.items[j].onSplit = check.Unavailable, check.OnSplit
		}
		if len(r.Checks) == 1 && len(k.items) == 1 { // only then can the call be repeated as a whole
			k.items[0].plainKey = check.PlainKey
		}
		if is {
			k.truncate(first)
			fillDecision(&r.Decisions[i], check, 0, &known)
		} else if len(k.items) > first+1 && (check.Hits > 0 || check.Op == bucket.Reserve) {
			held = append(held, i)
		}
	}
	hasSent = hasSent || len(k.items) > 0 // a cached denial costs the nodes nothing, not even a record
	flush()
	c.putCall(k)
	if booking != nil && hasSent {
		booking.Accept(&c.records)
	}
	return unbooked
}

// sharesKey reports whether one of the held checks has the same key.
func sharesKey(r *transport.Request, held []int, check *transport.Check) bool {
	return slices.ContainsFunc(held, func(i int) bool { return bytes.Equal(r.Checks[i].Key, check.Key) })
}

// maxPlainCheckBytes is an upper bound on the bytes of a check with a key, limits, a rule, a turn, and a tenant or a plain key.
const maxPlainCheckBytes = 2*transport.MaxKey + 32 + transport.MaxLimits*(bucket.MaxLimitText+3) + maxRuleBytes + 200

// isSimple reports whether the API can express the check, so that it needs no parts.
func isSimple(check *transport.Check) bool {
	if len(check.Limits) > transport.MaxLimits || (check.Each && len(check.Limits) > 1) {
		return false
	}
	for i := range check.Limits {
		l := &check.Limits[i]
		if !caller.IsDirect(l) || l.Shadow || (check.Op == bucket.Undo && l.Unit == bucket.Requests) {
			return false
		}
	}
	return true
}

// addParts adds a check as one part per rule. If a part has a cached denial, addParts stops and
// returns it.
func (c *Client) addParts(k *call, check *transport.Check, isUnrecorded bool, now int64) (known Decision, is bool) {
	var key []byte
	for todo := allLimits(check); todo != 0; {
		p := part{limits: nextPart(check, todo)}
		limits := limitsOfPart(check, p.limits)
		todo, p.shadow = todo&^p.limits, limits[0].Shadow
		key = appendRuleKey(key[:0], &limits[0], c.keyPrefix.keyOf(check))
		job, hits := c.jobOfCheck(check, isUnrecorded)
		job.value, job.tenant = valueOf(check, limits), tenantOf(check, limits)
		if !p.shadow {
			job.waiter = c.waiterOf(check, p.limits)
		}
		item := k.addCheck(c, key, limits, hits, check.Receipt, check.Hits > 0, job)
		item.part = p
		if check.Op == bucket.Undo {
			if more := c.addRequestRefund(k, key, limits, check, isUnrecorded); more != nil {
				more.part = p
			}
			continue
		}
		if p.shadow || check.Each {
			continue
		}
		if d, denied := c.findDenial(k, item, now); denied && !mayBeOutlasted(check, p.limits, &d) {
			return d, true
		}
	}
	if check.Each {
		for i := range check.Limits {
			key = appendRuleKey(key[:0], &check.Limits[i], c.keyPrefix.keyOf(check))
			one := check.Limits[i : i+1 : i+1]
			// With the waiter, the peek does not count the check's own place as ahead of it.
			peek := jobOf{tenant: tenantOf(check, one), waiter: c.waiterOf(check, 1<<i)}
			k.addCheck(c, key, one, 0, 0, false, peek).part = part{limits: 1 << i, peek: true}
		}
	}
	return Decision{}, false
}

func allLimits(check *transport.Check) uint64 { return 1<<len(check.Limits) - 1 }

// nextPart returns the limits that are sent together with the first of todo. Bit i stands for check.Limits[i].
func nextPart(check *transport.Check, todo uint64) (limits uint64) {
	first := &check.Limits[bits.TrailingZeros64(todo)]
	for rest := todo; rest != 0 && bits.OnesCount64(limits) < transport.MaxLimits; rest &= rest - 1 {
		i := bits.TrailingZeros64(rest)
		if l := &check.Limits[i]; l.Policy == first.Policy && l.Rule == first.Rule && l.Shadow == first.Shadow {
			limits |= 1 << i
		}
	}
	return limits
}

// limitsOfPart returns the limits of a part as the nodes get them.
func limitsOfPart(check *transport.Check, part uint64) (limits []transport.Limit) {
	for rest := part; rest != 0; rest &= rest - 1 {
		limits = append(limits, check.Limits[bits.TrailingZeros64(rest)])
	}
	if limits[0].Shadow {
		return withoutLockouts(limits)
	}
	return limits
}

// mayBeOutlasted reports whether a limit outside a denied part may deny the check for longer.
func mayBeOutlasted(check *transport.Check, part uint64, d *Decision) bool {
	for i := range check.Limits {
		if part&(1<<i) == 0 && !d.Never && check.Limits[i].MayDenyFor(check.Hits, d.Retry) {
			return true
		}
	}
	return false
}

// withoutLockouts removes the lockouts from limits, in place. Nodes cannot tell a shadow limit from
// an enforced one, so its lockouts would apply as soon as the rule is enforced.
func withoutLockouts(limits []transport.Limit) []transport.Limit {
	for i := range limits {
		if l := &limits[i]; l.LocksOut() {
			l.Lockout = bucket.Lockout{}
			l.Text = l.Limit.String()
		}
	}
	return limits
}

// addRequestRefund adds a check that refunds what a job spent under request limits, which settling
// at 0 hits does not do. It returns nil if there are no such limits. The refund gets its own ID, so
// that it is idempotent but not mistaken for a repeat of the job.
func (c *Client) addRequestRefund(k *call, key []byte, limits []transport.Limit, check *transport.Check, isUnrecorded bool) *item {
	var requests []transport.Limit
	for _, l := range limits {
		if l.Unit == bucket.Requests {
			requests = append(requests, l)
		}
	}
	if requests == nil {
		return nil
	}
	refund := jobOf{numericID: max(^uint64(check.Job), 1), fromCaller: true, tenant: tenantOf(check, requests), isUnrecorded: isUnrecorded}
	return k.addCheck(c, key, requests, -1, 0, false, refund)
}

// flushCall sends the checks of a call, writes their decisions into r, and returns an empty call. After an
// error, some or all of the decisions are those of the failure mode.
func (c *Client) flushCall(r *transport.Request, k *call, deadline int64, isUnrecorded bool) (*call, error) {
	if len(k.items) == 0 {
		return k, nil
	}
	k.deadline = deadline
	mine, hasDecisions, err := c.sendCall(k)
	var back []transport.Check
	for i := 0; i < len(k.items); {
		of := k.items[i].index
		n := 1
		for i+n < len(k.items) && k.items[i+n].index == of {
			n++
		}
		d, check := &r.Decisions[of], &r.Checks[of]
		if !hasDecisions {
			u := c.failureDecision()
			fillDecision(d, check, 0, &u)
		} else {
			c.combine(k, i, n, check, d)
			if !d.Allowed && n > 1 {
				back = k.appendRefunds(back, i, n, check)
			}
		}
		i += n
	}
	if mine {
		k.reset()
	} else {
		k = c.getCall()
	}
	if back != nil {
		_ = c.checkAtNodes(&transport.Request{Checks: back, Deadline: transport.RefundDeadline(r.Deadline), Unrecorded: isUnrecorded, Undo: true})
	}
	return k, err
}

// sendCall sends the checks of a call. mine is false if the call was abandoned.
func (c *Client) sendCall(k *call) (mine, hasDecisions bool, err error) {
	if holder := c.firstHolder(k); holder != nil {
		hasDecisions, err = c.roundTripInParts(k, holder)
		return true, hasDecisions, err
	}
	mine, err = c.roundTrip(context.Background(), k, c.now())
	return mine, err == nil, err
}

// combine merges the decisions for a check's parts, k.items[first:first+n], into d.
func (c *Client) combine(k *call, first, n int, check *transport.Check, d *transport.Decision) {
	var best Decision
	var by uint64
	found := false
	var each []bucket.State
	var shadowed, taken uint64
	turn := bucket.NoQueue
	for i := first; i < first+n; i++ {
		item := &k.items[i]
		if k.retried { // the "repeat" may be this check's own first attempt
			k.decisions[i].Repeat = false
		}
		x, _ := c.finish(k, item, &k.decisions[i])
		if x.Allowed && !item.part.peek {
			taken |= item.part.limits
		}
		if !item.part.peek && x.turn != bucket.NoQueue && turn != bucket.Queued {
			turn = x.turn
		}
		switch {
		case item.part.peek:
			each = append(each, state(&x))
		case item.part.shadow:
			if !x.Allowed && x.By != "" {
				shadowed |= item.part.limits // none of them has spent anything
			}
			if !found && by == 0 { // if all limits are shadow limits, the check is allowed
				best = Decision{Allowed: true, Via: x.Via}
			}
		case !found || takesPrecedence(&x, &best):
			best = x
			by = item.part.limits
			found = true
		}
	}
	if n > 1 {
		best.Receipt = 0    // the parts have different receipts, and a decision has only one
		best.Repeat = false // another part may have spent something
	}
	if !best.Allowed && check.Hits > 0 {
		for i := range each { // the peeks included the hits that are about to be refunded
			if taken&(1<<i) != 0 {
				back := min(uint64(check.Hits), each[i].Current)
				each[i].Remaining += uint32(back)
				each[i].Current -= back
			}
		}
	}
	fillDecision(d, check, by, &best)
	d.Shadowed, d.Turn = shadowed, turn
	if len(each) > 0 {
		d.Each = each
	}
}

// takesPrecedence reports whether a rather than b determines the result when both must allow.
func takesPrecedence(a, b *Decision) bool {
	undecided := func(d *Decision) bool { return d.Via == transport.ViaUnavailable }
	switch {
	case a.Allowed != b.Allowed:
		return !a.Allowed
	case undecided(a) != undecided(b):
		return undecided(a)
	case a.Allowed:
		return a.Remaining < b.Remaining || (a.Remaining == b.Remaining && a.Reset > b.Reset)
	case a.Never != b.Never:
		return a.Never
	}
	return a.Retry > b.Retry
}

// appendRefunds appends checks that undo the allowed parts, k.items[first:first+n], of a denied check.
func (k *call) appendRefunds(back []transport.Check, first, n int, check *transport.Check) []transport.Check {
	for i := first; i < first+n; i++ {
		if item := &k.items[i]; !item.part.peek {
			part, decision := *check, transport.Decision{}
			part.Limits = item.limits
			fillDecision(&decision, &part, 0, &k.decisions[i])
			back = transport.AppendRefunds(back, []transport.Check{part}, []transport.Decision{decision})
		}
	}
	return back
}

// fillDecision converts from into d. by is a bit mask of the limits that may have decided; 0 means all.
func fillDecision(d *transport.Decision, check *transport.Check, by uint64, from *Decision) {
	each := d.Each[:0]
	*d = transport.Decision{Via: from.Via}
	d.Each = each
	d.Allowed = from.Allowed
	d.Never, d.Paused = from.Never, from.Paused
	d.Receipt = from.Receipt
	d.Repeat, d.Settled = from.Repeat, from.Settled
	d.Full = from.Via == transport.ViaFull
	d.By = indexOf(check, by, from.By)
	if d.By >= 0 {
		d.State = state(from)
	}
	if check.Each && len(check.Limits) == 1 {
		d.Each = append(d.Each, d.State)
	}
	if from.Via == transport.ViaUnavailable && check.Unavailable != transport.ByDefault {
		d.Allowed = check.Unavailable.Allows()
	}
}

func state(d *Decision) bucket.State {
	return bucket.State{
		Limit:     d.Limit,
		Remaining: d.Remaining,
		Current:   uint64(d.Limit - min(d.Remaining, d.Limit)),
		Reset:     d.Reset,
		Retry:     d.Retry,
	}
}

// indexOf returns the index of the limit with this text, among those in the bit mask of (0 means
// all). If an override replaced the limit, no text matches and the first candidate is returned. The
// result is -1 if no limit decided.
func indexOf(check *transport.Check, of uint64, text string) int {
	for i := range check.Limits {
		if l := &check.Limits[i]; (of == 0 || of&(1<<i) != 0) && l.Text == text {
			return i
		}
	}
	if text == "" {
		return -1
	}
	return bits.TrailingZeros64(of) % 64 // 0 for all
}
