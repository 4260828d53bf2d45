package client

import (
	"bytes"
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// Retrying undecided checks. A node cannot decide if it has just started, reaches no other member,
// or is on the minority side of a network partition. Another node may be able to, so the client
// tries the remaining nodes in turn until the deadline. If none can decide, a node's failure mode
// applies.
//
// # Double counting
//
// A node that could not decide has spent nothing, with one exception: the key's holder spent the
// hits, but its response was lost. In that case the node waits until its timeout. What is safe to
// retry therefore depends on when the node responded:
//
//	response        a check that spends hits                            a peek
//	early           always retried                                      always retried
//	at the timeout  retried once (autoid.go); not with RetryNever       always retried
//
// A refund without an ID is never retried, because applying it twice would admit more hits than the limit. A
// check with an ID is idempotent, so it is retried like a peek.
//
// # Request amplification
//
// A node that decides no check of a request is marked unable (node.go), and undecided checks are
// not retried on unable nodes. If no node can decide, a call thus costs one request, not one per
// node.
//
// A node may decide only some checks, because it reaches only some holders or lacks a policy. If
// another node then decides the rest, the first is marked unable too, and its probe repeats one of
// those checks.

// handleDecisions completes the calls that n has decided. Undecided checks stay in flight if
// another node may decide them. patience is the request's timeout, and took is its latency.
func (l *stream) handleDecisions(n *node, keep bool, patience, took time.Duration) {
	c := l.c
	all, open := 0, 0 // checks, and those without a decision
	for _, k := range l.inFlight {
		all += len(k.items)
		for i := range k.decisions {
			if k.decisions[i].Via == transport.ViaUnavailable {
				open++
			}
		}
	}
	if open < all && len(l.suspects) > 0 {
		probeCheck := l.decidedPeek()
		for _, other := range l.suspects {
			other.markUnable(probeCheck)
		}
		l.suspects = l.suspects[:0]
	}
	if open == 0 {
		n.resetFailures()
	}
	state, why := up, error(nil)
	if !keep {
		state, why = leaving, errLeaving
	}
	if open == 0 || !c.hasSeveralNodes() {
		n.setState(state, why)
		l.completeAll(n)
		return
	}
	l.undecidedBy = append(l.undecidedBy, n)
	// With a short timeout, a single undecided response does not prove that the node is unable.
	if patience >= healthyResponseTime || n.consecutiveTimeouts.Add(1) >= maxConsecutiveTimeouts {
		l.suspects = append(l.suspects, n)
		if open == all {
			state, why = unable, errUnable
		}
	}
	n.setState(state, why)
	if l.pickNode() == nil {
		l.completeAll(n)
		return
	}
	l.retryUndecided(n, took >= patience/2)
}

// decidedPeek returns one of the checks that were just decided, converted to a peek. It returns nil
// if asPeek can convert none.
func (l *stream) decidedPeek() []byte {
	for _, k := range l.inFlight {
		for i := range k.items {
			if k.decisions[i].Via == transport.ViaUnavailable {
				continue
			}
			if q := k.items[i].asPeek(k.buf); q != nil {
				return q
			}
		}
	}
	return nil
}

// asPeek returns a copy of the encoded check that spends nothing. It returns nil for a job, or for
// a check with a receipt or several hits, which would have to be re-encoded.
func (item *item) asPeek(buf []byte) []byte {
	if item.job {
		return nil
	}
	check := bytes.Clone(buf[item.from:item.to])
	switch {
	case item.hits == 0:
		return check
	case item.hits != 1 || (!item.hasAttributes() && check[0] != 0x82): // 0x82 is a map with only key and limits
		return nil
	}
	check[0]++
	return append(check, "\xa4hits\x00"...)
}

// retryUndecided keeps in flight the checks that another node may still decide, and completes the
// other calls. late means that the node used at least half of its timeout.
func (l *stream) retryUndecided(n *node, late bool) {
	flight := l.inFlight[:0]
	for _, k := range l.inFlight {
		if r := k.undecidedChild(n, late, l.c.cfg.Retry); r != nil {
			l.c.stats.passed.Add(uint64(len(r.items)))
			flight = append(flight, r)
		} else {
			l.completeCall(k, n)
		}
	}
	clear(l.inFlight[len(flight):])
	l.inFlight, l.replacesUndecided = flight, true
}

// undecidedChild returns a child call with the undecided checks that are safe to retry, or nil if
// there are none. Completing the child also completes k.
func (k *call) undecidedChild(n *node, late bool, retry Retry) *call {
	var r *call
	for i := range k.items {
		old := &k.items[i]
		if k.decisions[i].Via != transport.ViaUnavailable {
			continue
		}
		retryForbidden := late && old.hits > 0 && (k.retried || retry == RetryNever)
		if !old.idempotent && (old.hits < 0 || retryForbidden) {
			continue
		}
		if r == nil {
			r = &call{parent: k, deadline: k.deadline, retried: k.retried, hasAutoIDs: k.hasAutoIDs}
		}
		from := len(r.buf)
		r.buf = append(r.buf, k.buf[old.from:old.to]...)
		r.items = append(r.items, item{
			index:      i,
			from:       from,
			to:         len(r.buf),
			hits:       old.hits,
			limits:     old.limits,
			job:        old.job,
			idempotent: old.idempotent,
			autoID:     old.autoID,
			plainKey:   old.plainKey,
			mode:       old.mode,
			onSplit:    old.onSplit,
			isInUsage:  old.isInUsage,
		})
		r.retried = r.retried || (late && old.hits > 0 && !old.idempotent)
	}
	if r != nil {
		r.decisions = make([]Decision, len(r.items))
		k.decidedBy = n
	}
	return r
}

// completeFromChild copies the decisions of the child call r into k, and completes k. After an
// error it keeps the first node's decisions, because that node's failure mode is better than no
// response.
func (k *call) completeFromChild(r *call, n *node, err error) bool {
	k.retried = true
	if errors.Is(err, ErrClosed) {
		return k.complete(nil, err)
	}
	if err == nil {
		for i := range r.items {
			k.decisions[r.items[i].index] = r.decisions[i]
		}
		k.decidedBy = n
	}
	return k.complete(k.decidedBy, nil)
}
