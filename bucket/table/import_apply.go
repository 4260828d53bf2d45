package table

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// Replace, Apply and Merge are the second step of an import. PrepareInto has validated the entries
// and reserved their capacity, so these cannot fail.

// Replace replaces the partition's contents with a full export, including its own generation and
// sequence number. The access state and the epoch do not change.
func (p *Partition) Replace(pr *Prepared) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pr.markUsed(p) {
		p.replaceLocked(pr)
	}
}

func (p *Partition) replaceLocked(pr *Prepared) {
	p.release(p.clearLocked())
	added := 0
	for i, c := range pr.generations {
		gen := generation{entryTable: newEntryTable(c.entries), name: c.name, seq: c.seq}
		added += gen.count
		p.table.bytes.Add(gen.bytes())
		if i == 0 {
			p.own = gen
		} else {
			p.others = append(p.others, &gen)
		}
	}
	p.retired = pr.retired
	p.own.seq = pr.seq
	p.hasReplica = true
	p.importHistories(pr.layers)
	p.finishPrepared(pr, added)
	p.clearEvictHint()
}

// Apply applies changes to the generations with the same names, entry by entry. It is idempotent,
// and ignores changes that are older than the partition. A newer full export replaces the contents.
func (p *Partition) Apply(pr *Prepared) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !pr.markUsed(p):
		return
	case pr.seq < p.own.seq:
		p.finishPrepared(pr, 0)
		return
	case pr.full && pr.seq > p.own.seq:
		p.replaceLocked(pr)
		return
	}
	added, newer := 0, pr.seq > p.own.seq
	for _, c := range pr.generations {
		gen := p.generationNamed(c.name)
		if gen == nil {
			gen = &generation{name: c.name}
			p.others = append(p.others, gen)
		}
		gen.seq = max(gen.seq, c.seq)
		for i := range c.entries {
			added += p.applyEntry(gen, &c.entries[i], pr.asOf, newer)
		}
	}
	p.own.seq = pr.seq
	p.importHistories(pr.layers)
	p.finishPrepared(pr, added)
	p.limitGenerations()
	p.clearEvictHint()
}

// applyEntry stores one entry, or removes it if it has expired at now. It returns how many entries
// it added. If newer is false, the changes have the partition's Seq. It then only adds what
// the previous export omitted: the entries of short windows, and spacings.
func (p *Partition) applyEntry(gen *generation, e *entry, now bucket.Instant, newer bool) int {
	p.mayHavePauses = p.mayHavePauses || auxKindOf(e) == auxPause
	p.markUnsaved(e)
	existing, expired := gen.find(e.ID, e.Family()), now >= e.Expiry()
	switch {
	case existing == nil && !expired:
		*p.insertIn(gen, e.ID, e.Kind()) = *e
		return 1
	case existing == nil, !newer && !e.IsSpaced():
	case expired:
		gen.removeEntry(existing)
		p.release(1)
	default:
		*existing = *e
	}
	return 0
}

// Merge adds what another node has spent to a partition that has its own generation. Generations
// with new names are added, and known ones are replaced if the export is newer. If there are then
// too many, the oldest are compacted (generation_compact.go). Hits that only one side has compacted
// count once (generation_overlap.go). What either side has released, settled, refunded or reset stays
// so (end_merge.go).
//
// Merge ignores the own generation, late exports of retired generations, and exports that are not full.
func (p *Partition) Merge(pr *Prepared) { p.merge(pr, true) }

// MergeUnrelated is Merge for a node that has never exchanged counters with this one. Their epochs cannot be compared:
// Merge would take the low epoch of a new node for that of a generation that the other has long since compacted.
// If the two name the same generation, one has started from a copy of the other, and this is Merge.
func (p *Partition) MergeUnrelated(pr *Prepared) { p.merge(pr, false) }

func (p *Partition) merge(pr *Prepared, hasCommonPast bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !pr.markUsed(p) {
		return
	}
	if !pr.full {
		p.finishPrepared(pr, 0)
		return
	}
	p.saveTimelines()
	ends := p.newEndMerge(pr)
	hasCommonPast = hasCommonPast || p.sharesGeneration(pr)
	var overlap overlap
	if hasCommonPast {
		overlap = p.overlapWith(pr)
	}
	var taken []*generation
	added := 0
	for _, c := range pr.generations {
		if c.name == p.own.name || c.seq <= p.retired.seq(c.name) || slices.Contains(overlap.ignored, c.name) {
			continue
		}
		gen := p.generationNamed(c.name)
		switch {
		case gen == nil && len(c.entries) == 0, gen != nil && gen.seq >= c.seq:
			continue
		case gen == nil:
			gen = &generation{name: c.name}
			p.others = append(p.others, gen)
		}
		for i := range gen.size() {
			if e := gen.at(i); e.Kind() == counter.Token {
				p.applyRefill(pr.asOf, e.ID)
			}
		}
		p.release(gen.count)
		p.freeEntries(gen)
		gen.entryTable, gen.seq = newEntryTable(c.entries), c.seq
		p.table.bytes.Add(gen.bytes())
		added += gen.count
		taken = append(taken, gen)
	}
	p.finishPrepared(pr, added)
	removed := hasCommonPast && p.adoptEmptied(pr)
	if overlap.takesPast {
		p.adoptPast(pr, overlap.replaced)
	}
	hasChanged := len(taken) > 0 || removed || len(overlap.replaced) > 0
	if hasChanged {
		p.forgetHistories()
		p.forgetSpacings() // the other side may have refunded hits of ours by taking its own from the same slot
	}
	ends.finish(taken)
	if !hasChanged {
		return
	}
	p.mustRecoverHistories = true // the merge may have settled reservations
	p.limitGenerations()
	p.own.seq++
	p.exportAllNext = true
	p.unsaved = allSections
	p.clearEvictHint()
}

// forgetSpacings makes the hits of all sliding windows count until their slots expire.
func (gs *generationSet) forgetSpacings() {
	for gen := range gs.generations {
		for i := range gen.size() {
			gen.at(i).ForgetSpacing()
		}
	}
}
