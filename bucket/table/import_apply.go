package table

import "github.com/stint-limiter/stint/bucket"

// The three ways to use lines that arrived. All was checked by PrepareInto, so none of them can fail.

// Replace drops everything and puts in the lines, which must be whole. The partition is then as the
// exported one was, its own history and count of changes included, until SetHistory begins another
// history. Gate and epoch stay.
func (p *Partition) Replace(pr *Prepared) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pr.markUsed(p) {
		p.replaceLocked(pr)
	}
}

func (p *Partition) replaceLocked(pr *Prepared) {
	p.release(p.clearLocked())
	put := 0
	for i, c := range pr.generations {
		gen := generation{entryTable: newEntryTable(c.entries), name: c.name, seq: c.seq}
		put += gen.count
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
	p.finishPrepared(pr, put)
	p.clearEvictHint()
}

// Apply puts changes into the histories with their names, line by line. It ignores changes that are
// older than what is here. Applying changes twice is as applying them once. If the lines are whole,
// they replace what is here.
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
	put, newer := 0, pr.seq > p.own.seq
	for _, c := range pr.generations {
		gen := p.generationNamed(c.name)
		if gen == nil {
			gen = &generation{name: c.name}
			p.others = append(p.others, gen)
		}
		gen.seq = max(gen.seq, c.seq)
		for i := range c.entries {
			put += p.applyEntry(gen, &c.entries[i], pr.asOf, newer)
		}
	}
	p.own.seq = pr.seq
	p.finishPrepared(pr, put)
	p.limitGenerations()
	p.clearEvictHint()
}

// applyEntry puts in one line, or drops it if it has expired at now. It returns how many lines it
// added. If newer is false, the changes are as old as what is here. Then it only adds missing
// lines: those of short windows, which the export before left out.
func (p *Partition) applyEntry(gen *generation, e *entry, now bucket.Instant, newer bool) int {
	is, expired := gen.find(e.id, e.family()), now >= e.expiry()
	switch {
	case is == nil && !expired:
		*p.insertIn(gen, e.id, e.kind()) = *e
		return 1
	case is == nil || !newer:
	case expired:
		gen.removeEntry(is)
		p.release(1)
	default:
		*is = *e
	}
	return 0
}

// Merge adds what another node has spent to a partition that has a history of its own. Histories
// with new names are added. A copy of another history that is here replaces it if it is newer. If
// there are too many histories then, the oldest are folded (fold.go).
//
// Merge ignores copies of the own history, late copies of past histories, and lines that are not whole.
func (p *Partition) Merge(pr *Prepared) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !pr.markUsed(p) {
		return
	}
	put, took := 0, false
	for _, c := range pr.generations {
		if !pr.full || c.name == p.own.name || len(c.entries) == 0 || c.seq <= p.retired.seq(c.name) {
			continue
		}
		gen := p.generationNamed(c.name)
		if gen == nil {
			gen = &generation{name: c.name}
			p.others = append(p.others, gen)
		} else if gen.seq >= c.seq {
			continue
		}
		p.release(gen.count)
		p.freeEntries(gen)
		gen.entryTable, gen.seq = newEntryTable(c.entries), c.seq
		p.table.bytes.Add(gen.bytes())
		put += gen.count
		took = true
	}
	p.finishPrepared(pr, put)
	if !took {
		return
	}
	for _, x := range pr.retired {
		if x.Seq == compactedSeq && p.generationNamed(x.Name) == nil {
			p.retired.add(x)
		}
	}
	p.limitGenerations()
	p.own.seq++
	p.exportAllNext = true
	p.clearEvictHint()
}
