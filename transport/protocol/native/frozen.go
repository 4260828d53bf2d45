package native

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/server/httpcall"
)

// While a node is frozen, a caller repeats its request at another. The holder recognizes the ID, with two exceptions:
//
//   - The frozen node has decided the check itself, and has not replicated the ID.
//   - The freeze has outlasted the ID.
//
// The thawed node cannot learn what became of the repeat, or whether there was one. It leaves such checks out of the
// usage, so that none is billed twice, and reports that some may be missing.

const (
	// minFreeze is less than the shortest failover.
	minFreeze = 100 * time.Millisecond
	// maxIDAge is until when an ID is certainly known. Holders keep it for a minute.
	maxIDAge = 30 * time.Second
)

// Freezes connects a Door to what its node knows of its own stalls.
type Freezes interface {
	// MayHaveFailedOver reports whether other nodes may have taken over this one's keys since a time.
	MayHaveFailedOver(since time.Time) bool
	// NoteDoubt is told of checks since a time that may not be in the usage exactly once.
	NoteDoubt(since time.Time, checks int)
}

// A watchedConn is a connection of package httpserver.
type watchedConn interface {
	clientConn
	// HasClosed reports whether the client has waited for the response, and has then closed the connection.
	HasClosed() bool
	Watch(w httpcall.Watcher, checks int, since time.Time)
}

// isTooLate reports whether a direct check with its caller's ID is to be skipped. It also notes any doubt.
//
// A check whose client has left still applies while its ID is known, because it may never be repeated.
// A settlement finds its reservation only once, however late it is.
func (c *call) isTooLate(check *transport.Check) bool {
	switch {
	case check.Job == 0 || check.Op == bucket.Settle || check.Op == bucket.Renew:
		return false
	case c.unreadTime() < maxIDAge:
		return false
	case !c.hasGivenUp || check.Op != bucket.Reserve:
		c.lateChecks++
	}
	return c.hasGivenUp
}

// unreadTime returns how long the request has waited in its socket. It asks the connection at most once.
func (c *call) unreadTime() time.Duration {
	if c.idleConn != nil {
		c.unread, c.idleConn = httpcall.Waited(c.idleConn), nil
	}
	return c.unread
}

// isBilledByID reports whether the usage has an item, and its caller may repeat it.
func (c *call) isBilledByID(it *item) bool {
	if it.n == 0 || it.isUnrecorded {
		return false
	}
	check := &c.round.Checks[it.first]
	return it.hasAutoID || (check.Job != 0 && check.Op != bucket.Renew)
}

// checkForFreeze follows the decisions. client may be nil.
func (c *call) checkForFreeze(client clientConn) {
	freezes := c.door.Freezes
	conn, isWatched := client.(watchedConn)
	if freezes == nil || !isWatched {
		return
	}
	if c.lateChecks > 0 {
		freezes.NoteDoubt(c.receivedAt.Add(-c.unread), c.lateChecks)
		return
	}
	checks := 0
	for i := range c.items {
		if c.isBilledByID(&c.items[i]) {
			checks++
		}
	}
	if checks == 0 || c.hasGivenUp { // then the freeze was before the decisions, and the holders know the IDs
		return
	}
	now := time.Now()
	took := now.Sub(c.receivedAt)
	hasOutlastedIDs := took-c.wait >= maxIDAge
	switch {
	case (hasOutlastedIDs || c.door.hasFailedOver(c.receivedAt, now)) && conn.HasClosed():
		c.withdrawUnseen(hasOutlastedIDs)
		freezes.NoteDoubt(c.receivedAt, checks)
	case hasOutlastedIDs:
		freezes.NoteDoubt(c.receivedAt, checks)
	default:
		conn.Watch((*responseWatcher)(c.door), checks, now)
	}
}

func (d *Door) hasFailedOver(since, now time.Time) bool {
	return now.Sub(since) >= minFreeze && d.Freezes.MayHaveFailedOver(since)
}

// withdrawUnseen takes the checks out of the usage whose IDs a repeat has not found.
func (c *call) withdrawUnseen(hasOutlastedIDs bool) {
	for i := range c.items {
		it := &c.items[i]
		if !c.isBilledByID(it) {
			continue
		}
		check, decisions := &c.round.Checks[it.first], c.round.Decisions[it.first:it.first+it.n]
		isKnownElsewhere := decisions[0].Holder != "" && decisions[0].Holder != c.door.Node && !hasOutlastedIDs
		if check.Hits > 0 && check.Op != bucket.Settle && !isKnownElsewhere && transport.AllAllowed(decisions) {
			c.door.gate.WithdrawEarlier(&c.round, it.first, it.first+it.n)
		}
	}
}

// A responseWatcher finds a freeze between the decisions and their response.
type responseWatcher Door

// Wrote implements httpcall.Watcher.
func (w *responseWatcher) Wrote(conn httpcall.Client, checks int, since time.Time) (isDone bool) {
	d, now := (*Door)(w), time.Now()
	isInDoubt := (now.Sub(since) >= maxIDAge || d.hasFailedOver(since, now)) && conn.HasClientLeft()
	if isInDoubt {
		d.Freezes.NoteDoubt(since, checks)
	}
	return isInDoubt
}
