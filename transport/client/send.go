package client

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/socket"
)

// What a failure means for the node and for the checks of the request:
//
//   - The client could not connect, or could not send the whole request. The node has decided no
//     check. It is down, and the checks go to another node.
//   - The node says that it decided no check (a problem+json, or a 503 without decisions). The same
//     follows.
//   - The node says that one check is bad (400). No hits were spent. That check fails, and the
//     others are sent again.
//   - The node answers that it cannot decide. pass.go has the rules.
//   - The connection broke after the request was sent, the node took too long, or it answered
//     another 5xx or something unreadable. It may have decided the checks. A check that gives hits
//     back fails: if it counted twice, more hits than the limit would be admitted. A check that
//     spends hits goes to another node once, if Config.Retry allows it. A peek goes to another node
//     once. A check with an ID goes to other nodes until its time is over, because it counts once.
//
// Two failures do not show that a node is down:
//
//   - A connection that was used before breaks. The node may have closed it while it was idle, or
//     may have been restarted. The node stays up, and a new connection shows its state. But a check
//     that may be sent only once more goes to another node, if there is one.
//   - A caller gave the node only a few milliseconds, and the node did not answer. The check goes
//     to another node. The node is down only after the third such request in a row.

const (
	healthyResponseTime    = 250 * time.Millisecond // a node of a healthy cluster always answers within this time
	maxConsecutiveTimeouts = 3
)

// connect returns a connection to a node: that of the lane, that of the last probe, or a new one.
// It returns nil if it cannot connect.
func (l *stream) connect(n *node, now int64, patience time.Duration) *nodeConn {
	c := l.c
	if ln := l.nodeConn; ln != nil {
		if ln.node == n && !ln.isStale(now) {
			return ln
		}
		l.closeConn()
	}
	ln := n.spareConn.Swap(nil)
	if ln != nil && ln.isStale(now) {
		ln.close()
		ln = nil
	}
	if ln == nil {
		var err error
		ln, err = c.dial(n, c.startedAt.Add(time.Duration(now)+patience))
		if err != nil {
			if c.ctx.Err() == nil {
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

// sendTo sends the calls in flight to a node once, and handles the answer or the failure. Calls
// that are still in flight afterwards must be sent again.
func (l *stream) sendTo(n *node) {
	c := l.c
	began := c.now()
	connect, patience := l.patience(began)
	until := c.startedAt.Add(time.Duration(began) + patience)
	ln := l.connect(n, began, connect)
	if ln == nil {
		return
	}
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
	r, err := ln.exchange(request, maxResponseSize(l.inFlight), until, sent)
	ln.used, ln.usedAt = true, c.now()
	if err != nil || !r.keepAlive {
		l.closeConn() // the body of the reply stays valid, because it is memory of the link
	}
	switch {
	case c.ctx.Err() != nil:
		return // sendUntilAnswered answers the calls
	case err != nil:
		switch {
		case socket.IsTimeout(err) && patience < healthyResponseTime && n.consecutiveTimeouts.Add(1) < maxConsecutiveTimeouts:
			l.avoid = n
		case fresh || socket.IsTimeout(err):
			if socket.IsTimeout(err) && patience >= healthyResponseTime {
				n.timedOutAfter.Store(int64(patience))
			}
			n.setState(down, err)
		case r.sent:
			l.avoid = n // it may be down, and some checks may be sent only once more
		}
		if r.sent {
			l.maybeDecided(n, err)
		}
	case r.hasDecisions():
		if err := readResponse(r.body, l.inFlight); err != nil {
			l.closeConn()
			n.setState(down, err)
			l.maybeDecided(n, err)
			return
		}
		l.handleDecisions(n, r.keepAlive, patience, time.Duration(ln.usedAt-sent))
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

// A statusError is the HTTP status of an answer that has no decisions.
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

// patience returns how long connecting may take, and the whole exchange. The limit is the latest
// deadline of the calls in flight. A quarter of the time is kept back if another node could be
// asked afterwards. If connecting fails, that is always so.
func (l *stream) patience(now int64) (connect, answer time.Duration) {
	latest, again := now, false
	for _, k := range l.inFlight {
		latest = max(latest, k.deadline)
		again = again || l.c.mayRetry(k)
	}
	answer = time.Duration(latest - now)
	if len(l.undecidedBy) > 0 { // leaves time to return the answer of the node that could not decide
		answer -= min(answer/8, 25*time.Millisecond)
	}
	connect = answer
	if len(l.c.nodes) > 1 {
		connect = connect / 4 * 3
	}
	if again {
		answer = answer / 4 * 3
	}
	return min(connect, answer, l.c.cfg.Attempt), min(answer, l.c.cfg.Attempt)
}

// mayRetry reports whether a call may be sent again, although a node may have decided it. Checks
// that count once may be sent again until their time is over.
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

// writeRequest returns the HTTP request with all calls in flight. The timeout in it ends a little
// before the client stops waiting. So the node can still answer what it knows by then, and does not
// count as failed.
func (l *stream) writeRequest(n *node, patience time.Duration) []byte {
	patience -= min(patience/8, 25*time.Millisecond)
	ms := min(max(patience/time.Millisecond, 1), transport.MaxTimeout/time.Millisecond)
	const digits = 7 // of the length, which is at most 1 MiB
	room := len(n.head) + digits + len(headEnd)
	if cap(l.request) < room {
		l.request = make([]byte, room, 4<<10)
	}
	b := append(l.request[:room], bodyHead...)
	checks := 0
	for _, k := range l.inFlight {
		b = append(b, k.buf...)
		checks += len(k.items)
	}
	binary.BigEndian.PutUint16(b[room+len(bodyHead)-2:], uint16(checks))
	b = append(b, bodyTail...)
	binary.BigEndian.PutUint16(b[len(b)-2:], uint16(ms))
	l.request = b

	var length [20]byte
	size := strconv.AppendInt(length[:0], int64(len(b)-room), 10)
	start := room - len(n.head) - len(size) - len(headEnd)
	head := append(b[start:start], n.head...)
	head = append(head, size...)
	_ = append(head, headEnd...)
	return b[start:]
}

// completeAll returns all calls in flight to their callers, with the decisions of a node.
func (l *stream) completeAll(n *node) {
	l.keepIf(func(k *call) bool {
		l.completeCall(k, n)
		return false
	})
}

// completeCall returns a call to its caller, with the decisions of a node.
func (l *stream) completeCall(k *call, n *node) {
	checks := len(k.items) // read before answer, because after that the caller owns the call
	if !k.complete(n, nil) {
		l.c.stats.late.Add(uint64(checks))
	}
}

// maybeDecided handles a request that a node may have decided before it failed. Calls that may be
// sent again stay in flight. The others fail.
func (l *stream) maybeDecided(n *node, err error) {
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

// badRequest handles a request that the node refused. The call with the check that the node names
// fails, or all calls if it names none.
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
	// an index in the whole request, which means nothing to the caller
	detail := strings.TrimPrefix(problem.Detail, fmt.Sprintf("checks[%d]: ", at))
	l.keepIf(func(k *call) bool {
		n := len(k.items) // read before answer, because after that the caller owns the call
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
