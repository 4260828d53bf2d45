package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// An end record is too small for the ID of its target (end_record.go). It has the first bits of the ID.Key and
// a hash of the ID.Entry. Entries are sorted by key, so a merge scans the few that have this prefix, and
// compares their hashes.

// target identifies the entry that a record applies to, as far as the record does.
func (n *note) target() ID { return ID{Key: uint64(n.keyPrefix), Entry: n.id.Entry} }

// ticketID returns the ID of the ticket that a settlement replaces. For a reset, only its Entry has a meaning:
// all tickets of the counter share it.
func (n *note) ticketID() ID {
	return ID{Key: n.id.Key, Entry: uint64(ticketWindow)<<hashBits | n.id.Entry&hashMask}
}

// counterOf returns a limit for the counter that a note is about, or nil if no generation knows it.
func (gs *generationSet) counterOf(now bucket.Instant, n note) (req *LimitRequest) {
	for gen := range gs.generations {
		gen.eachWithPrefix(n.keyPrefix, func(e *entry) {
			switch {
			case auxKindOf(e) == auxEnd:
				stub := noteOf(e)
				describesTarget := stub.has(isStub) && e.ID.Entry == n.id.Entry
				if req == nil && describesTarget {
					req = limitOfStub(e)
				}
			case !n.appliesTo(e), e.Kind() == counter.Attempts, !gs.mayCount(e, now):
			default:
				req = limitRequestOf(e)
			}
		})
	}
	return req
}

// appliesTo reports whether an entry with the record's keyPrefix is its target.
func (n *note) appliesTo(e *entry) bool {
	return auxKindOf(e) != auxEnd && targetHash(n.kind, e.ID) == n.id.Entry&hashMask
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
		case e.IsEmpty():
			if i >= lastHome { // no gap lies between an entry and its home
				return
			}
		case e.ID.Key>>shift > uint64(prefix):
			return
		case e.ID.Key >= first:
			f(e)
		}
	}
}

// limitRequestOf returns a limit that could have written the counter. A merge has no check that would
// tell it the real one.
func limitRequestOf(e *entry) *LimitRequest { return &LimitRequest{ID: e.ID, Limit: e.ImpliedLimit()} }
