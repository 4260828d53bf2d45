package client

import (
	"bytes"
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// Passing on. A node answers that it could not decide a check if it has just started, reaches no
// other member, or is on the small side of a split. Another node may be able to decide. So the
// client passes such checks on to the other nodes that are up, one after the other, while there is
// time. If none of them can decide, a node's failure mode answers the caller.
//
//	callers ──call──▶ node a decides some checks ──the other checks──▶ node b decides them ──▶ callers
//
// # Can hits count twice?
//
// A node that could not decide has spent nothing, with one exception: it asked the key's holder,
// the holder spent the hits, and its answer was lost. In this case the node waits for the answer
// until its time is over. So the rule depends on when the node answered:
//
//	the node answered       a check that spends hits is passed on               a peek is passed on
//	early                   as often as needed                                  as often as needed
//	when its time was over  once, as it may count twice; never with RetryNever  as often as needed
//
// A check that gives hits back is never passed on. If it counted twice, more hits than the limit
// would be admitted. A check with an ID counts once, so it is passed on as a peek is.
//
// # How many requests it takes
//
// A node that decided no check of a request is unable from then on (node.go), and the client passes
// no checks on to unable nodes. So if no node can decide, each call takes one request, and not one
// for each node.
//
// A node may decide only some checks, because it reaches only some holders or lacks a policy. If
// another node then decides the rest, the first node is unable, too. Its probe repeats one of the
// checks that it could not decide.

// handleDecisions handles the decisions of a node. The callers get their answers. The checks that
// the node could not decide stay in flight if another node may decide them. patience is how long
// the node had, and took is how long it needed.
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
	if open == 0 || len(c.nodes) == 1 {
		n.setState(state, why)
		l.completeAll(n)
		return
	}
	l.undecidedBy = append(l.undecidedBy, n)
	// with less time, one such answer does not show that the node is unable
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

// decidedPeek returns a check in flight that has just been decided, changed into a peek. It returns
// nil if there is none that asPeek can change.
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

// asPeek returns a copy of the check that spends nothing. It returns nil for a check with a receipt
// or several hits, which would have to be written anew.
func (item *item) asPeek(buf []byte) []byte {
	if item.job {
		return nil
	}
	check := bytes.Clone(buf[item.from:item.to])
	switch {
	case item.hits == 0:
		return check
	case item.hits != 1 || (item.limits != nil && check[0] != 0x82): // 0x82 is a map with only key and limits
		return nil
	}
	check[0]++
	return append(check, "\xa4hits\x00"...)
}

// retryUndecided keeps the checks in flight that another node may still decide, and answers the other
// calls. late says that the node answered when its time was nearly over.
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
	l.inFlight = flight
}

// undecidedChild returns a new call with the checks that the node has not decided and another node
// may decide, or nil if there are none. The answer to the new call also answers k.
func (k *call) undecidedChild(n *node, late bool, retry Retry) *call {
	var r *call
	for i := range k.items {
		old := &k.items[i]
		if k.decisions[i].Via != transport.ViaUnavailable || (!old.idempotent && (old.hits < 0 || (late && old.hits > 0 && (k.retried || retry == RetryNever)))) {
			continue
		}
		if r == nil {
			r = &call{parent: k, deadline: k.deadline, retried: k.retried}
		}
		from := len(r.buf)
		r.buf = append(r.buf, k.buf[old.from:old.to]...)
		r.items = append(r.items, item{index: i, from: from, to: len(r.buf), hits: old.hits, limits: old.limits, job: old.job, idempotent: old.idempotent})
		r.retried = r.retried || (late && old.hits > 0 && !old.idempotent)
	}
	if r != nil {
		r.decisions = make([]Decision, len(r.items))
		k.decidedBy = n
	}
	return r
}

// completeFromChild copies the decisions for the rest r into the call, and answers the call. After an
// error the decisions of the first node stay: the answer of its failure mode is better than none.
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
