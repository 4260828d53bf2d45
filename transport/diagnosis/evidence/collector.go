package evidence

import (
	"bytes"
	"sync"
	"unicode/utf8"
)

// Notes is what one sampled request has shown. The zero Notes is that of a request outside the sample.
type Notes struct {
	// Weight is the result of Picker.Pick.
	Weight uint32
	// Caller is a hash of who has sent the request. It is the same on all nodes.
	Caller uint32
	// Origin is a hash of the client's address, which a stranger cannot vary at will. It is Caller if that is not known.
	Origin uint32

	list []note
	text []byte
}

type note struct {
	Subject
	from, to int // in Notes.text
}

// Reset empties the notes, and keeps their memory.
func (n *Notes) Reset() {
	n.Weight, n.list, n.text = 0, n.list[:0], n.text[:0]
}

// Add notes a value of a subject.
func (n *Notes) Add(kind Kind, name string, value []byte) {
	from := len(n.text)
	n.text = append(n.text, value[:min(len(value), maxText+1)]...)
	n.list = append(n.list, note{Subject{kind, name}, from, len(n.text)})
}

// A Collector adds up notes. It allocates only until a subject has its values. It is safe for concurrent use, and the
// zero Collector is ready.
type Collector struct {
	mu      sync.Mutex
	tallies map[Subject]*slots
}

// slots keeps the frequent values of a subject, by the Space-Saving algorithm.
type slots struct {
	Amount
	values []slot
	// wasRefuted means that the application has refused a request that would have counted.
	wasRefuted bool
}

type slot struct {
	text []byte
	// Amount counts only since the value has had the slot.
	Amount
	Senders
	// rank includes the samples of the slot's earlier values, so that a new value is not the next to be replaced.
	rank uint64
}

// Add adds the notes of a request. status is that of the application's response, or 0 if it is not known.
func (c *Collector) Add(n *Notes, status int) {
	if len(n.list) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tallies == nil {
		c.tallies = map[Subject]*slots{}
	}
	for _, one := range n.list {
		t := c.tallies[one.Subject]
		if t == nil && len(c.tallies) == maxTallies {
			continue
		}
		if t == nil {
			t = new(slots)
			c.tallies[one.Subject] = t
		}
		switch {
		case one.Kind.isRefutedBy(status):
			t.wasRefuted = true
		case status == 0 && t.wasRefuted: // a scanner goes on once a limit denies it
		case !IsUnserved(status):
			t.count(n.text[one.from:one.to], amountOf(n, status), Senders{First: n.Caller})
		}
	}
}

// isRefutedBy reports whether a status shows that the policy was right to miss a request.
func (k Kind) isRefutedBy(status int) bool {
	switch k {
	case NearRoutes, LongerRoutes, ShorterRoutes, OtherHosts, Roots, Traffic, Keyless:
		return IsUnserved(status)
	case Misses, RejectedTokens, IgnoredHeaders:
		return isUnauthorized(status)
	}
	return false
}

func (t *slots) count(text []byte, amount Amount, by Senders) {
	t.add(amount)
	if len(text) > maxText || !utf8.Valid(text) {
		return
	}
	s := t.slotFor(text, by)
	s.Amount.add(amount)
	s.Senders.add(by)
	s.rank++
}

func (t *slots) slotFor(text []byte, by Senders) *slot {
	lowest := 0
	for i := range t.values {
		if bytes.Equal(t.values[i].text, text) {
			return &t.values[i]
		}
		if t.values[i].rank < t.values[lowest].rank {
			lowest = i
		}
	}
	if len(t.values) < maxValues {
		lowest = len(t.values)
		t.values = append(t.values, slot{})
	}
	s := &t.values[lowest]
	*s = slot{text: append(s.text[:0], text...), Senders: by, rank: s.rank}
	return s
}

// Tallies returns a copy of all tallies, in no order.
func (c *Collector) Tallies() (all []Tally) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for subject, t := range c.tallies {
		copied := Tally{Subject: subject, Amount: t.Amount}
		for _, s := range t.values {
			copied.Values = append(copied.Values, Value{string(s.text), s.Amount, s.Senders})
		}
		all = append(all, copied)
	}
	return all
}
