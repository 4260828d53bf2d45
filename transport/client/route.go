package client

import (
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// Choosing the stream for a call. Each key has a default stream, one of the first Config.Conns. A node
// forwards a check unless it holds the key, so the client has a stream for each further address too:
//
//  1. A response names the node that sent it, and the holder of each key that is not hot.
//  2. If a stream leads to the holder, the holderTable notes that, and the key's next check takes it.
//  3. If none is known to, the idle streams send a peek to learn the names of their nodes.
//
// So a check leaves its default stream only for an address that has responded.

// The idle streams are identified after this many checks with an unknown holder, so that a short-lived
// program opens no further connections. The holder may not be in Config.Addrs at all, hence the interval.
const (
	identifyAfterChecks = 100
	identifyInterval    = 5 * time.Second
)

// maxUndividedChecks is the size of the largest batch that stays in one request. Its parts would have
// about one check each, and the client would pay for a request for each.
const maxUndividedChecks = 8

// routes is what a client has learned about holders.
type routes struct {
	table      holderTable
	unknown    atomic.Int64 // checks with an unknown holder since the streams were last identified
	identifyAt atomic.Int64 // the earliest time to identify them again
}

// An envelope has the fields of a response beside its decisions. node and holders are empty if it names no holders.
type envelope struct {
	node    []byte
	holders []byte // starts with the encoded array
}

// streamFor returns the stream for a call.
func (c *Client) streamFor(k *call) *stream {
	if l := c.holderStream(k); l != nil {
		c.stats.toHolder.Add(uint64(len(k.items)))
		return l
	}
	return c.defaultStream(k)
}

func (c *Client) defaultStream(k *call) *stream {
	return c.allStreams()[k.items[0].hash%uint64(c.cfg.Conns)]
}

// holderStream returns the stream to a node that is up and holds all keys of a call, or nil.
func (c *Client) holderStream(k *call) *stream {
	if c.routes == nil || !k.isRoutable() {
		return nil
	}
	l := c.streamOfKey(k.items[0].hash)
	for i := 1; i < len(k.items) && l != nil; i++ {
		if c.streamOfKey(k.items[i].hash) != l {
			return nil
		}
	}
	return l
}

// streamOfKey returns the stream to a key's holder, or nil unless that is known and up.
func (c *Client) streamOfKey(hash uint64) *stream {
	index := c.routes.table.get(hash)
	if index == noStream {
		return nil
	}
	l := c.allStreams()[index]
	if l.nodeName.Load() == nil || !l.isPreferredUp() {
		return nil
	}
	return l
}

// isRoutable reports whether a call may leave its default stream. These checks may not:
//
//   - The steps of a job. A settlement must not overtake a reservation whose caller gave up.
//   - Refunds and pauses. They also clear what the default node has cached.
//   - Waiters. They would need a poll for wakes at every node.
func (k *call) isRoutable() bool {
	if k.parent != nil {
		return false
	}
	for i := range k.items {
		item := &k.items[i]
		if item.job || item.hits < 0 {
			return false
		}
	}
	return true
}

func (l *stream) isPreferredUp() bool { return l.preferred().state.Load() == up }

// watchLateness arranges for noteLateness to run if the request in flight goes to a holder or to a name, and has no
// response after half of Config.Attempt. It returns the deadline with which the exchange must begin.
func (l *stream) watchLateness(ln *nodeConn, now int64, until time.Time) time.Time {
	c := l.c
	ln.onLate = nil
	lateAt := c.startedAt.Add(time.Duration(now) + c.cfg.Attempt/2)
	isWatched := l.isToHolder(ln) || ln.addresses != nil
	if !isWatched || !lateAt.Before(until) {
		return until
	}
	ln.onLate = l.onLate
	ln.lateUntil = until
	return lateAt
}

func (l *stream) isToHolder(ln *nodeConn) bool {
	return !l.isDefault && ln.node == l.preferred() && ln.name != nil
}

func (l *stream) noteLateness() {
	if l.nodeConn.addresses != nil {
		l.nodeConn.doubtAddress()
	}
	if l.isToHolder(l.nodeConn) {
		l.promptFailover()
	}
}

// promptFailover peeks at the keys of the request in flight through a default node. Only a forward shows
// the cluster that a holder hangs, and a failover that began with the retry would end too late. Each partition
// fails over by itself, so no other keys will do.
func (l *stream) promptFailover() {
	peeks := newCall()
	for _, k := range l.inFlight {
		for i := range k.items {
			item := &k.items[i]
			if item.hasAttributes() {
				peeks.addPeekAtAttributes(k.buf[item.from:item.to])
				continue
			}
			r := msgpack.Reader{B: k.buf[item.from+1 : item.keyEnd]}
			r.Skip() // the name of the field
			peeks.addPeek(l.c, r.Text())
		}
	}
	l.c.defaultStream(l.inFlight[0]).pushPeeks(peeks)
}

// learnHolders notes the holders of the calls in flight, from a response on ln.
func (l *stream) learnHolders(ln *nodeConn, names envelope) {
	c := l.c
	if c.routes == nil {
		return
	}
	if ln.node == l.preferred() {
		ln.noteName(names.node)
		l.nodeName.Store(ln.name)
		l.hasResponded.Store(true)
	}
	if names.holders == nil {
		return
	}
	r := msgpack.Reader{B: names.holders}
	r.Array()
	unknown := int64(0)
	for _, k := range l.inFlight {
		isRoutable := k.isRoutable()
		for i := range k.items {
			holder := r.Text()                               // empty after an error
			isConfirmed := !l.isDefault && l.leadsTo(holder) // the table has sent it here
			if !isRoutable || isConfirmed {
				continue
			}
			index := c.streamTo(holder, k.items[i].hash)
			c.routes.table.put(k.items[i].hash, index)
			if index == noStream && len(holder) > 0 {
				unknown++
			}
		}
	}
	if unknown > 0 && c.routes.unknown.Add(unknown) >= identifyAfterChecks {
		c.identifyStreams(ln.usedAt)
	}
}

// noteName records which node has responded. A second name on one connection shows a load balancer that
// picks a node for each request.
func (ln *nodeConn) noteName(name []byte) {
	switch {
	case ln.isBalanced:
	case ln.name == nil && len(name) > 0:
		ln.name = new(string(name))
	case ln.name != nil && *ln.name != string(name):
		ln.name = nil
		ln.isBalanced = true
	}
}

// streamTo returns the index of a stream to the named node, or noStream. The hash of a key chooses among
// several.
func (c *Client) streamTo(name []byte, hash uint64) int {
	first := int(hash % uint64(c.cfg.Conns))
	streams := c.allStreams()
	for i := range streams {
		if index := (first + i) % len(streams); streams[index].leadsTo(name) {
			return index
		}
	}
	return noStream
}

func (l *stream) leadsTo(name []byte) bool {
	known := l.nodeName.Load()
	return known != nil && *known == string(name) && l.isPreferredUp()
}

// identifyStreams sends a peek on each stream whose node has not responded since the last time. That
// also finds a node that was upgraded, or replaced by one with another name.
func (c *Client) identifyStreams(now int64) {
	due := c.routes.identifyAt.Load()
	if now < due || !c.routes.identifyAt.CompareAndSwap(due, now+int64(identifyInterval)) {
		return
	}
	c.routes.unknown.Store(0)
	for _, l := range c.allStreams() {
		if l.hasResponded.Swap(false) || !l.isPreferredUp() {
			continue
		}
		k := newCall()
		k.addPeek(c, probeKeys[0])
		l.pushPeeks(k)
	}
}

func (k *call) addPeek(c *Client, key []byte) { k.addCheck(c, key, probeLimits, 0, 0, false, jobOf{}) }

// addPeekAtAttributes appends a copy of an encoded check with attributes, with 0 in place of its hits.
func (k *call) addPeekAtAttributes(check []byte) {
	from := len(k.buf)
	k.buf = append(k.buf, "\x81\xa4hits\x00"...)
	r := msgpack.Reader{B: check}
	for range r.Map() {
		field := r.B
		name := r.Text()
		r.Skip()
		if string(name) != "hits" {
			k.buf = appendField(k.buf, from, string(field[:len(field)-len(r.B)]))
		}
	}
	k.items = append(k.items, item{from: from, to: len(k.buf)})
}

// pushPeeks queues a call that nobody waits for.
func (l *stream) pushPeeks(k *call) {
	k.decisions = make([]Decision, len(k.items))
	k.deadline = l.c.now() + int64(l.c.cfg.Attempt)
	_ = l.push(k) // a full or closed stream needs no peek
}
