package client

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// How each failure affects the node and the checks of the request:
//
//   - The dial or the write failed. Nothing was decided. The node is marked down, and the checks
//     fail over to another node.
//   - The node reports that it decided nothing (problem+json, or a 503 without decisions). This is
//     handled the same way.
//   - The node rejects one check (400). Nothing was spent. That check fails, and the rest are resent.
//   - The node responds that it cannot decide. See undecided.go.
//   - The connection broke after the write, the request timed out, or the response is another 5xx or
//     malformed. The checks may have been decided. A refund fails, because applying it twice would
//     admit more hits than the limit. A check that spends hits is retried once if Config.Retry allows
//     it. A peek is retried once. A check with an ID is idempotent, and is retried until its deadline.
//     An automatic ID makes the retry count once (autoid.go).
//
// Three failures do not mark a node down:
//
//   - A reused connection breaks. The node may have closed it while idle, or restarted. A new
//     connection will show its state, but a check with only one retry left prefers another node.
//   - A reused connection to the last working node stays silent. A load balancer may have forgotten
//     it, and all calls would fail until the next probe. All its connections are replaced, and the next
//     timeout marks it down. The node may only be slow, so only idempotent checks are resent.
//   - A request with a timeout of only a few milliseconds times out. The check fails over, and the
//     node is marked down only after three such timeouts in a row.

const (
	healthyResponseTime    = 250 * time.Millisecond // a node in a healthy cluster always responds within this time
	maxConsecutiveTimeouts = 3
)

// connect returns a connection to n: the stream's own, the last probe's, or a new one. It returns
// nil if the dial fails.
func (l *stream) connect(n *node, now int64, patience time.Duration) *nodeConn {
	c := l.c
	if ln := l.nodeConn; ln != nil {
		if ln.node == n && !ln.isStale(now) {
			return ln
		}
		l.closeConn()
	}
	ln := n.spareConn.Swap(nil)
	if ln != nil && (ln.isStale(now) || l.hasMetStale) {
		ln.close()
		ln = nil
	}
	if ln == nil {
		var err error
		ln, err = c.dial(n, c.startedAt.Add(time.Duration(now)+patience))
		if err != nil {
			if c.ctx.Err() == nil && !errors.Is(err, errMoved) {
				n.setState(down, err)
			}
			return nil
		}
	}
	if !l.setConn(ln) {
		return nil
	}
	return ln
}

// sendTo sends the calls in flight to a node once, and handles the response or failure. Calls that
// remain in flight must be resent.
func (l *stream) sendTo(n *node) {
	c := l.c
	l.lastNode.Store(n)
	began := c.now()
	connect, patience := l.patience(began)
	ln := l.connect(n, began, connect)
	if ln == nil {
		return
	}
	until := c.startedAt.Add(time.Duration(began) + patience)
	fresh := !ln.used
	request := l.writeRequest(n, patience)
	sent := c.now()
	checks := 0
	for _, k := range l.inFlight {
		k.sentAt = sent
		checks += len(k.items)
	}
	c.stats.requests.Add(1)
	c.stats.checks.Add(uint64(checks))
	until = l.watchLateness(ln, sent, until)
	r, err := ln.exchange(request, maxResponseSize(l.inFlight), until, sent)
	ln.used, ln.usedAt = true, c.now()
	if err != nil || !r.keepAlive {
		l.closeConn() // r.body stays valid after the close
	}
	switch {
	case c.ctx.Err() != nil:
		return // sendUntilComplete fails the calls
	case err != nil:
		l.hasMetStale = l.hasMetStale || !fresh
		switch {
		case ln.hasMoved(): // that says nothing about the node's new address
		case socket.IsTimeout(err) && patience < healthyResponseTime && n.consecutiveTimeouts.Add(1) < maxConsecutiveTimeouts:
			l.avoid = n
		case !fresh && errors.Is(err, silenceError{}) && n.areOthersDown():
			n.consecutiveTimeouts.Store(maxConsecutiveTimeouts)
			n.staleBefore.Store(ln.usedAt)
			for _, k := range l.inFlight {
				k.retried = true // leaves only the retries that count once
			}
		case fresh || socket.IsTimeout(err):
			if socket.IsTimeout(err) && patience >= healthyResponseTime {
				n.timedOutAfter.Store(int64(patience))
			}
			n.setState(down, err)
		case r.sent:
			l.avoid = n // it may be down, and some checks have only one retry left
		}
		if r.sent {
			l.maybeDecided(n, err)
		}
	case r.hasDecisions():
		fields, err := readResponse(r.body, l.inFlight)
		if err != nil {
			l.closeConn()
			n.setState(down, err)
			l.maybeDecided(n, err)
			return
		}
		l.learnHolders(ln, fields)
		l.setAskedAside(n)
		if len(l.inFlight) > 0 { // an ask does not show that the node can decide
			l.handleDecisions(n, r.keepAlive, patience, time.Duration(ln.usedAt-sent))
		}
	case r.status == http.StatusRequestTimeout && !fresh: // a proxy may send it before it closes an idle connection
		l.closeConn()
		l.hasMetStale = true
	case r.status == http.StatusBadRequest || r.status == http.StatusRequestEntityTooLarge:
		l.badRequest(n, &r)
	case r.status == http.StatusServiceUnavailable || r.status < 500:
		n.setState(down, statusError(r.status))
	default:
		err := statusError(r.status)
		n.setState(down, err)
		l.maybeDecided(n, err)
	}
}

// A statusError is the HTTP status of a response without decisions.
type statusError int

func (e statusError) Error() string {
	s := "it responded with " + strconv.Itoa(int(e)) + " " + http.StatusText(int(e))
	if e == http.StatusUnauthorized || e == http.StatusForbidden {
		return s + ": check Config.Token"
	}
	if e == http.StatusUpgradeRequired {
		return s + ": the node requires TLS, so prefix its address with https://"
	}
	if e < 500 && e != http.StatusRequestTimeout {
		s += ": check that the address is the check port of a stint node"
	}
	return s
}

// patience returns the timeouts for the dial and for the whole exchange, based on the latest
// deadline in flight. A quarter of the time is reserved if a retry on another node is possible,
// which it always is after a failed dial.
func (l *stream) patience(now int64) (connect, response time.Duration) {
	latest, again := now, false
	for _, k := range l.inFlight {
		latest = max(latest, k.deadline)
		again = again || l.c.mayRetry(k)
	}
	response = time.Duration(latest - now)
	if len(l.undecidedBy) > 0 { // leave time to return the earlier node's undecided response
		response -= min(response/8, 25*time.Millisecond)
	}
	connect = response
	if l.c.hasSeveralNodes() {
		connect = connect / 4 * 3
		if again {
			response = response / 4 * 3
		}
	}
	return min(connect, response, l.c.cfg.Attempt), min(response, l.c.cfg.Attempt)
}

// mayRetry reports whether a call may be resent although a node may have decided it. Idempotent
// checks may be resent until their deadline.
func (c *Client) mayRetry(k *call) bool {
	once := false
	for i := range k.items {
		switch item := &k.items[i]; {
		case item.idempotent:
			once = true
		case item.hits < 0, item.hits > 0 && (k.retried || c.cfg.Retry != RetryOnce):
			return false
		}
	}
	return once || !k.retried
}

// writeRequest encodes the calls in flight as an HTTP request. Its timeout_ms is slightly shorter
// than the client's own timeout, so that the node can return partial results instead of counting as
// failed.
func (l *stream) writeRequest(n *node, patience time.Duration) []byte {
	patience -= min(patience/8, 25*time.Millisecond)
	ms := min(max(patience/time.Millisecond, 1), transport.MaxTimeout/time.Millisecond)
	prefix := n.head
	if lines := l.retryHeaders() + l.modesHeader() + l.plainKeysHeader(); lines != "" {
		prefix = n.headWith(lines)
	} else if l.c.routes != nil {
		prefix = n.holdersHead
	}
	const digits = 7 // of the length, which is at most 1 MiB
	headSpace := len(prefix) + digits + len(headEnd)
	if cap(l.request) < headSpace {
		l.request = make([]byte, headSpace, 4<<10)
	}
	b := append(l.request[:headSpace], bodyHead...)
	checks := 0
	for _, k := range l.inFlight {
		start := len(b)
		b = appendChecks(b, k)
		if l.sendsPlainKeys {
			b = k.appendPlainKey(b, start)
		}
		checks += len(k.items)
	}
	binary.BigEndian.PutUint16(b[headSpace+len(bodyHead)-2:], uint16(checks))
	b = append(b, bodyTail...)
	binary.BigEndian.PutUint16(b[len(b)-2:], uint16(ms))
	l.request = b

	var length [20]byte
	size := strconv.AppendInt(length[:0], int64(len(b)-headSpace), 10)
	start := headSpace - len(prefix) - len(size) - len(headEnd)
	head := append(b[start:start], prefix...)
	head = append(head, size...)
	_ = append(head, headEnd...)
	return b[start:]
}

// completeAll completes all calls in flight with the decisions of n.
func (l *stream) completeAll(n *node) {
	l.keepIf(func(k *call) bool {
		l.completeCall(k, n)
		return false
	})
}

// completeCall completes a call with the decisions of n.
func (l *stream) completeCall(k *call, n *node) {
	checks := len(k.items) // read first: after complete, the caller owns the call
	if !k.complete(n, nil) {
		l.c.stats.late.Add(uint64(checks))
	}
}

// maybeDecided handles a failed request that the node may have decided. It keeps the calls that may be
// retried, and fails the others.
func (l *stream) maybeDecided(n *node, err error) {
	l.replacesUndecided = false
	l.dropExpired()
	var failure *Error
	l.keepIf(func(k *call) bool {
		if l.c.mayRetry(k) {
			k.retried = true
			l.c.stats.again.Add(uint64(len(k.items)))
			return true
		}
		if failure == nil {
			failure = l.c.failure(fmt.Errorf("request to %s: %w", n.addr, err), n)
		}
		k.complete(nil, failure)
		return false
	})
}

// badRequest handles a request that the node rejected. It fails the call with the offending check,
// or all calls if the node names no check.
func (l *stream) badRequest(n *node, r *reply) {
	var problem struct {
		Detail string `json:"detail"`
		Check  *int   `json:"check"`
	}
	if json.Unmarshal(r.body, &problem) != nil || problem.Detail == "" {
		problem.Detail = statusError(r.status).Error()
	}
	says := func(detail string) error {
		return &Error{Err: fmt.Errorf("%w: rejected by %s: %.300s", ErrInvalid, n.addr, detail)}
	}
	if problem.Check == nil || *problem.Check < 0 {
		l.failAll(says(problem.Detail))
		return
	}
	at, found := *problem.Check, false
	// The node's index refers to the whole batch, so it means nothing to the caller.
	detail := strings.TrimPrefix(problem.Detail, fmt.Sprintf("checks[%d]: ", at))
	l.keepIf(func(k *call) bool {
		n := len(k.items) // read first: after complete, the caller owns the call
		mine := !found && at < n
		if mine {
			found = true
			if n > 1 {
				detail = fmt.Sprintf("checks[%d]: %s", k.items[at].index, detail)
			}
			k.complete(nil, says(detail))
		}
		at -= n
		return !mine
	})
	if !found {
		l.failAll(says(problem.Detail))
	}
}
