package table

import (
	"math"

	"github.com/stint-limiter/stint/bucket"
)

// An end record is too small for the ID of its target (end_record.go). It has the first bits of the ID.Key and
// a hash of the ID.Entry. Entries are sorted by key, so a merge scans the few that have this prefix, and
// compares their hashes.

// target identifies the entry that a record applies to, as far as the record does.
func (n *note) target() ID { return ID{uint64(n.keyPrefix), n.id.Entry} }

// ticketID returns the ID of the ticket that a settlement replaces. For a reset, only its Entry has a meaning:
// all tickets of the counter share it.
func (n *note) ticketID() ID {
	return ID{n.id.Key, uint64(ticketWindow)<<hashBits | n.id.Entry&hashMask}
}

// counterOf returns a limit for the counter that a note is about, or nil if no generation knows it.
func (gs *generationSet) counterOf(now bucket.Instant, n note) (req *LimitRequest) {
	for gen := range gs.generations {
		gen.eachWithPrefix(n.keyPrefix, func(e *entry) {
			switch {
			case e.auxKind() == auxEnd:
				stub := noteOf(e)
				describesTarget := stub.has(isStub) && e.id.Entry == n.id.Entry
				if req == nil && describesTarget {
					req = limitOfStub(e)
				}
			case !n.appliesTo(e), e.kind() == attempts, !gs.mayCount(e, now):
			default:
				req = e.limitRequest()
			}
		})
	}
	return req
}

// appliesTo reports whether an entry with the record's keyPrefix is its target.
func (n *note) appliesTo(e *entry) bool {
	return e.auxKind() != auxEnd && targetHash(n.kind, e.id) == n.id.Entry&hashMask
}

// targetsOf returns copies of the entries that an end record applies to.
func (gen *generation) targetsOf(n note) (targets []entry) {
	gen.eachWithPrefix(n.keyPrefix, func(e *entry) {
		if n.appliesTo(e) {
			targets = append(targets, *e)
		}
	})
	return targets
}

// eachWithPrefix calls f with each entry whose ID.Key begins with these keyPrefixBits.
func (gen *generation) eachWithPrefix(prefix uint32, f func(*entry)) {
	if gen.count == 0 {
		return
	}
	const shift = 64 - keyPrefixBits
	first := uint64(prefix) << shift
	lastHome := gen.home(first | (1<<shift - 1))
	for i := gen.search(ID{Key: first}); i < gen.size(); i++ {
		switch e := gen.at(i); {
		case e.empty():
			if i >= lastHome { // no gap lies between an entry and its home
				return
			}
		case e.id.Key>>shift > uint64(prefix):
			return
		case e.id.Key >= first:
			f(e)
		}
	}
}

// limitRequest returns a limit that could have written the counter. A merge has no check that would
// tell it the real one.
func (e *entry) limitRequest() *LimitRequest {
	l := bucket.Limit{Window: e.id.Window(), Count: 1}
	switch e.kind() {
	case exact:
		l.Algorithm = bucket.SlidingWindow
		l.Count = maxExact
	case fixed:
		l.Algorithm = bucket.FixedWindow
		if e.param() == firstHit {
			l.Algorithm = bucket.FirstHitWindow
		}
	case token:
		// The entry expires when its missing tokens are refilled, which gives the rate.
		missing := float64(e.data[tokenWhole])*float64(e.span()) + float64(e.data[tokenPart])
		count := math.Round(missing / float64(max(e.expiry()-e.writtenAt(), 1)))
		l.Algorithm = bucket.TokenBucket
		l.Count = uint32(min(max(count, 1), math.MaxUint32))
	default:
		g := e.layout()
		l.Algorithm = bucket.SlidingWindow
		l.Count = uint32(g.MaxHits())
	}
	return &LimitRequest{ID: e.id, Limit: l}
}
