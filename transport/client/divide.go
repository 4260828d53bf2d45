package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

// Dividing a batch by holder. A node would divide it in the same way, and forward the parts. So the client
// adds no request to the total, and saves the cluster one pass over each check.

// A division is scratch space for dividing one call.
type division struct {
	parts map[*stream]*call
	// partOf keeps the checks of a key together and in order, even if the holderTable changes meanwhile.
	partOf map[uint64]*call
}

var divisions = sync.Pool{New: func() any { return &division{map[*stream]*call{}, map[uint64]*call{}} }}

// divide appends the calls that replace a batch, which may be k itself. They can be sent at the same time.
func (c *Client) divide(calls []*call, k *call) []*call {
	if len(k.items) <= maxUndividedChecks || !c.isDivisible(k) {
		return append(calls, k)
	}
	calls = c.appendPartsByHolder(calls, k, c.defaultStream(k))
	c.putCall(k)
	return calls
}

// isDivisible reports whether the checks of a call may go to different nodes. Checks with attributes may not, because
// two of them could have one key, and must then keep their order.
func (c *Client) isDivisible(k *call) bool {
	hasAttributes := func(it item) bool { return it.hasAttributes() }
	return c.routes != nil && c.hasSeveralNodes() && k.isRoutable() && !slices.ContainsFunc(k.items, hasAttributes)
}

// appendPartsByHolder appends a call for each holder of the keys of k. The keys without a known one take the stream rest.
func (c *Client) appendPartsByHolder(calls []*call, k *call, rest *stream) []*call {
	d := divisions.Get().(*division)
	toHolder := 0
	for i := range k.items {
		item := &k.items[i]
		l := c.streamOfKey(item.hash)
		if l == nil {
			l = rest
		} else {
			toHolder++
		}
		part := d.partOf[item.hash]
		if part == nil {
			part = d.parts[l]
		}
		if part == nil {
			part = c.getCall()
			part.stream = l
			d.parts[l] = part
			calls = append(calls, part)
		}
		d.partOf[item.hash] = part
		item.inWhole = i
		part.copyCheck(k, item)
	}
	c.stats.toHolder.Add(uint64(toHolder))
	clear(d.parts)
	clear(d.partOf)
	divisions.Put(d)
	return calls
}

// firstHolder returns the stream to the first known holder of a call that is worth dividing, or nil.
func (c *Client) firstHolder(k *call) *stream {
	if len(k.items) == 1 || !c.isDivisible(k) {
		return nil
	}
	for i := range k.items {
		if l := c.streamOfKey(k.items[i].hash); l != nil {
			return l
		}
	}
	return nil
}

// roundTripInParts is roundTrip with a request for each holder, because each rule of a policy has a key of its own.
// The keys without a holder, such as a hot one that all callers share, join the request on the stream rest.
//
// The caller keeps k. If only some parts fail, k has decisions, and theirs are those of the failure mode. So the
// failure of one holder does not undo the denial of another.
func (c *Client) roundTripInParts(k *call, rest *stream) (hasDecisions bool, err error) {
	var inline [4]*call
	parts := c.appendPartsByHolder(inline[:0], k, rest)
	k.sentAt = c.now()
	k.decisions = slices.Grow(k.decisions[:0], len(k.items))[:len(k.items)]
	for _, part := range parts {
		part.deadline = k.deadline
		c.start(context.Background(), part, k.sentAt)
	}
	for _, part := range parts {
		mine, partErr := c.await(context.Background(), part, c.now())
		for i := range part.items {
			d := &k.decisions[part.items[i].inWhole]
			*d = c.failureDecision()
			if partErr == nil {
				*d = part.decisions[i]
			}
		}
		if partErr == nil {
			k.decidedBy = part.decidedBy
			k.retried = k.retried || part.retried
		}
		err = cmp.Or(err, partErr)
		if mine {
			c.putCall(part)
		}
	}
	return k.decidedBy != nil, err
}

// copyCheck appends a check with a key from another call.
func (k *call) copyCheck(from *call, original *item) {
	shift := len(k.buf) - original.from
	k.buf = append(k.buf, from.buf[original.from:original.to]...)
	k.items = append(k.items, *original)
	copied := &k.items[len(k.items)-1]
	copied.from += shift
	copied.keyEnd += shift
	copied.limitsEnd += shift
	copied.to += shift
}
