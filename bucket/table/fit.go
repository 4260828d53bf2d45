package table

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// PrepareWhatFits is PrepareInto for a table that may be full. It gives room to lines that deny
// before all others:
//
//   - New lines that deny nothing are left out, as many as do not fit.
//   - New lines that deny push out lines that deny nothing, of any partition.
//
// So it returns ErrFull only if the table is full of lines that deny. Stats.LeftOut counts what had
// no room.
func (p *Partition) PrepareWhatFits(pr *Prepared, now bucket.Instant, export *Export) error {
	return p.prepare(pr, now, export, true)
}

// reserveNew reserves room for the lines of pr that the partition does not have. With whatFits it
// may leave some out.
func (p *Partition) reserveNew(now bucket.Instant, pr *Prepared, whatFits bool) bool {
	t := p.table
	for range 100 { // checks may take the room first
		pr.reserved, _ = p.capacityFor(pr)
		if pr.reserved == 0 || t.reserve(pr.reserved) {
			return true
		}
		if !whatFits {
			return false
		}
		lacking := int(t.entries.Load()-t.maxEntries.Load()) + pr.reserved
		if n := p.skipEntries(pr, lacking); n > 0 {
			t.skipped.Add(uint64(n))
			continue
		}
		for range lacking {
			if n, _ := p.evict(now, nil); n == 0 && t.evictElsewhere(now, p) == 0 {
				t.skipped.Add(uint64(pr.reserved))
				return false
			}
		}
	}
	return false
}

// skipEntries takes up to k lines out of pr that deny nothing and that the partition does not have. It
// returns how many.
func (p *Partition) skipEntries(pr *Prepared, k int) (n int) {
	for i := range pr.generations {
		c := &pr.generations[i]
		gen := p.generationNamed(c.name)
		c.entries = slices.DeleteFunc(c.entries, func(e entry) bool {
			if n >= k || e.denying() || (gen != nil && gen.find(e.id, e.family()) != nil) {
				return false
			}
			n++
			return true
		})
	}
	return n
}
