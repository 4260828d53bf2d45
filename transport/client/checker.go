package client

import (
	"bytes"
	"context"
	"math/bits"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

// A Client is a transport.Checker, so a door can work over it as over a node of its own. But a
// transport.Check can say more than the nodes' HTTP API. So the client sends some checks in several
// parts:
//
//   - Rules. The API counts all limits of a request under one rule, `inline`. A policy counts its
//     limits under their own rules. So the client puts the rule's name into the key, and sends one
//     part for each rule. The parts together are all or nothing: if one is denied, the client gives
//     the hits of the others back (transport.Together does the same for several keys).
//   - Shadow limits. They are sent as parts whose answer denies nothing.
//   - Check.Each. The client asks for the state of each limit by a peek right after the check.
//
// Some settings are lost, because the API has no words for them: denied attempts are never counted,
// on_split is that of the node, shadow limits have no lockout, and every reservation is taken for
// an estimated cost (bucket.RefundableHits).

// A part says what an item has of a transport.Check.
type part struct {
	limits uint64 // the limits in this part: bit i is Check.Limits[i]; 0: all
	shadow bool   // they are shadow limits
	peek   bool   // the part only asks for the state of one limit
}

var _ transport.Checker = (*Client)(nil)

// Remote reports true. It tells package middleware that nodes see only the keys of its checks, so
// that it must ask them for other blocks. A Checker that wraps a Client should have this method too.
func (c *Client) Remote() bool { return true }

// Check implements [transport.Checker]. If no node can decide a check, the check's own failure mode
// applies, or Config.OnError if it has none.
func (c *Client) Check(r *transport.Request) {
	r.Decisions = slices.Grow(r.Decisions[:0], len(r.Checks))[:len(r.Checks)]
	deadline := int64(r.Deadline.Sub(c.startedAt))
	k, now := c.getCall(), c.now()
	var held []int // the checks in k that have several parts, and so may give hits back
	for i := range r.Checks {
		check := &r.Checks[i]
		simple := isSimple(check)
		need := 1
		if !simple {
			need = 2 * len(check.Limits)
		}
		// An earlier check with the same key may give its hits back. This check must not be sent
		// before that.
		if len(k.items)+need > transport.MaxChecks || len(k.buf)+need*maxPlainCheckBytes > maxBatchBytes || (len(held) > 0 && sharesKey(r, held, check)) {
			k = c.flushCall(r, k, deadline)
			now = c.now()
			held = held[:0]
		}
		first := len(k.items)
		var known Decision
		var is bool
		if simple {
			job, hits := c.jobOfCheck(check)
			job.value = valueOf(check, check.Limits)
			item := k.addCheck(c, check.Key, check.Limits, hits, check.Receipt, check.Hits > 0, job)
			known, is = c.findDenial(k, item, now)
		} else {
			known, is = c.addParts(k, check, now)
		}
		for j := first; j < len(k.items); j++ {
			k.items[j].index = i
		}
		if is {
			k.truncate(first)
			fillDecision(&r.Decisions[i], check, 0, &known)
		} else if len(k.items) > first+1 && (check.Hits > 0 || check.Op == bucket.Reserve) {
			held = append(held, i)
		}
	}
	c.putCall(c.flushCall(r, k, deadline))
}

// sharesKey reports whether one of the held checks has the same key.
func sharesKey(r *transport.Request, held []int, check *transport.Check) bool {
	return slices.ContainsFunc(held, func(i int) bool { return bytes.Equal(r.Checks[i].Key, check.Key) })
}

// maxPlainCheckBytes is an upper bound on the bytes of a check with a key and limits.
const maxPlainCheckBytes = transport.MaxKey + transport.MaxLimits*(bucket.MaxLimitText+3) + 64

// isSimple reports whether the API can express the check, so that it needs no parts.
func isSimple(check *transport.Check) bool {
	if len(check.Limits) > transport.MaxLimits || (check.Each && len(check.Limits) > 1) {
		return false
	}
	for i := range check.Limits {
		l := &check.Limits[i]
		if l.Policy != "" || l.Rule != transport.Inline || l.Shadow || (check.Op == bucket.Undo && l.Unit == bucket.Requests) {
			return false
		}
	}
	return true
}

// addParts adds a check in parts. Each part has the limits of one rule. If the client remembers a
// denial of one part, addParts returns it and stops.
func (c *Client) addParts(k *call, check *transport.Check, now int64) (known Decision, is bool) {
	var key []byte
	for todo := uint64(1)<<len(check.Limits) - 1; todo != 0; {
		first := &check.Limits[bits.TrailingZeros64(todo)]
		p := part{shadow: first.Shadow}
		var limits []transport.Limit
		for rest := todo; rest != 0 && len(limits) < transport.MaxLimits; rest &= rest - 1 {
			i := bits.TrailingZeros64(rest)
			if l := &check.Limits[i]; l.Policy == first.Policy && l.Rule == first.Rule && l.Shadow == first.Shadow {
				limits = append(limits, *l)
				p.limits |= 1 << i
			}
		}
		todo &^= p.limits
		if p.shadow {
			limits = withoutLockouts(limits)
		}
		key = appendRuleKey(key[:0], first, check.Key)
		job, hits := c.jobOfCheck(check)
		job.value = valueOf(check, limits)
		item := k.addCheck(c, key, limits, hits, check.Receipt, check.Hits > 0, job)
		item.part = p
		if check.Op == bucket.Undo {
			if more := c.addRequestRefund(k, key, limits, check.Job); more != nil {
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
			key = appendRuleKey(key[:0], &check.Limits[i], check.Key)
			k.addCheck(c, key, check.Limits[i:i+1:i+1], 0, 0, false, jobOf{}).part = part{limits: 1 << i, peek: true}
		}
	}
	return Decision{}, false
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

// withoutLockouts removes the lockouts from limits, in place. Nodes take a shadow limit for an
// enforced one, so its lockouts would apply as soon as the rule is enforced.
func withoutLockouts(limits []transport.Limit) []transport.Limit {
	for i := range limits {
		if l := &limits[i]; l.LocksOut() {
			l.Lockout = bucket.Lockout{}
			l.Text = l.Limit.String()
		}
	}
	return limits
}

// addRequestRefund adds a check that gives back what a job has spent under limits on requests, or
// returns nil if there are none. A settlement of 0 hits does not do that. The check has an id of
// its own, so that it counts, and counts once.
func (c *Client) addRequestRefund(k *call, key []byte, limits []transport.Limit, job bucket.JobID) *item {
	var requests []transport.Limit
	for _, l := range limits {
		if l.Unit == bucket.Requests {
			requests = append(requests, l)
		}
	}
	if requests == nil {
		return nil
	}
	return k.addCheck(c, key, requests, -1, 0, false, jobOf{numericID: max(^uint64(job), 1), fromCaller: true})
}

// appendRuleKey appends the key under which the limits of a rule are counted.
func appendRuleKey(b []byte, l *transport.Limit, key []byte) []byte {
	if l.Shared || (l.Policy == "" && l.Rule == transport.Inline) {
		return append(b, key...)
	}
	return caller.AppendOfRule(b, l.Policy, l.Rule, key)
}

// flushCall asks the checks of a call, writes their decisions into r, and returns an empty call.
func (c *Client) flushCall(r *transport.Request, k *call, deadline int64) *call {
	if len(k.items) == 0 {
		return k
	}
	k.deadline = deadline
	mine, err := c.roundTrip(context.Background(), k, c.now())
	var back []transport.Check
	for i := 0; i < len(k.items); {
		of := k.items[i].index
		n := 1
		for i+n < len(k.items) && k.items[i+n].index == of {
			n++
		}
		d, check := &r.Decisions[of], &r.Checks[of]
		if err != nil {
			u := c.failureDecision()
			fillDecision(d, check, 0, &u)
		} else if c.combine(k, i, n, check, d); !d.Allowed && n > 1 {
			back = k.appendRefunds(back, i, n, check)
		}
		i += n
	}
	if mine {
		k.reset()
	} else {
		k = c.getCall()
	}
	if back != nil {
		c.Check(&transport.Request{Checks: back, Deadline: transport.GiveBackBy(r.Deadline), Undo: true})
	}
	return k
}

// combine makes one decision from the answers to a check's parts, which are k.items[first:first+n].
func (c *Client) combine(k *call, first, n int, check *transport.Check, d *transport.Decision) {
	var best Decision
	var by uint64
	found := false
	var each []bucket.State
	var shadowed, taken uint64
	for i := first; i < first+n; i++ {
		item := &k.items[i]
		if k.retried { // then it may be this very check that has spent
			k.decisions[i].Repeat = false
		}
		x, _ := c.finish(k, item, &k.decisions[i])
		if x.Allowed && !item.part.peek {
			taken |= item.part.limits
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
		for i := range each { // the peeks still counted the hits that the client is about to give back
			if taken&(1<<i) != 0 {
				back := min(uint64(check.Hits), each[i].Current)
				each[i].Remaining += uint32(back)
				each[i].Current -= back
			}
		}
	}
	fillDecision(d, check, by, &best)
	d.Shadowed = shadowed
	if len(each) > 0 {
		d.Each = each
	}
}

// takesPrecedence reports whether a decides, and not b, if both must allow.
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

// appendRefunds appends the checks that undo the allowed parts of a denied check. Its parts are
// k.items[first:first+n].
func (k *call) appendRefunds(back []transport.Check, first, n int, check *transport.Check) []transport.Check {
	for i := first; i < first+n; i++ {
		if item := &k.items[i]; !item.part.peek {
			part, decision := *check, transport.Decision{}
			part.Limits = item.limits
			fillDecision(&decision, &part, 0, &k.decisions[i])
			back = transport.AppendGiveBack(back, []transport.Check{part}, []transport.Decision{decision})
		}
	}
	return back
}

// fillDecision converts a decision. by has a bit for each limit that may have decided; 0: all.
func fillDecision(d *transport.Decision, check *transport.Check, by uint64, from *Decision) {
	each := d.Each[:0]
	*d = transport.Decision{Via: from.Via}
	d.Each = each
	d.Allowed = from.Allowed
	d.Never = from.Never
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
	return bucket.State{Limit: d.Limit, Remaining: d.Remaining, Current: uint64(d.Limit - min(d.Remaining, d.Limit)), Reset: d.Reset, Retry: d.Retry}
}

// indexOf returns the index of the limit with this text, among those whose bit is set in of; 0:
// all. An operator may have set another limit for the caller: then the first one stands for it. It
// returns -1 if no limit has decided.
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
