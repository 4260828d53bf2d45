package table

import "slices"

// The sides of a merge compact independently, so generations with different names can have the same
// hits. One side may still have a and b, which the other has compacted into c.
//
// A name does not tell whether a generation is compacted. But that has the epoch of its later part,
// which is retired. So the past of a side are its other generations up to the last epoch that it has
// compacted. Only those can contain other generations, and the retired names tell which. If the past
// of an import overlaps with the partition, the merge keeps whichever has more changes. Hits that
// only the other one has are lost.

// An overlap is how a merge avoids counting a hit twice.
type overlap struct {
	ignored   []GenerationName // of the import
	replaced  []*generation    // of the partition
	takesPast bool
}

func (p *Partition) overlapWith(pr *Prepared) (o overlap) {
	var past []GenerationName
	var importedSeq, localSeq uint64 // the Seq of a compacted generation is the sum of those of its parts
	for i, c := range pr.generations {
		switch {
		case p.generationNamed(c.name) != nil || len(c.entries) == 0:
		case p.retired.mayHaveCompacted(c.name), i > 0 && pr.retired.reaches(c.name) && p.retired.isBelowWatermark(c.name):
			o.ignored = append(o.ignored, c.name)
		case i > 0 && c.seq > p.retired.seq(c.name) && pr.retired.reaches(c.name):
			past, importedSeq = append(past, c.name), addSat(importedSeq, c.seq)
		}
	}
	commonPast := p.retired.overlaps(pr.retired) || pr.retired.overlaps(p.retired)
	var overlapping []*generation
	for gen := range p.generations {
		inImport := !pr.has(gen.name) && (pr.retired.mayHaveCompacted(gen.name) || commonPast && p.isPast(gen))
		if inImport {
			overlapping, localSeq = append(overlapping, gen), addSat(localSeq, gen.seq)
		}
	}
	if importedSeq <= localSeq || slices.Contains(overlapping, &p.own) {
		o.ignored = append(o.ignored, past...)
		return o
	}
	o.takesPast, o.replaced = true, overlapping
	return o
}

// isPast reports whether the generation may be the result of a compaction.
func (p *Partition) isPast(gen *generation) bool { return gen != &p.own && p.retired.reaches(gen.name) }

// has reports whether the import has a generation with this name.
func (pr *Prepared) has(name GenerationName) bool {
	return slices.ContainsFunc(pr.generations, func(c preparedGeneration) bool { return c.name == name })
}

// adoptPast completes a merge that took the past of the import. It removes the generations that this
// past replaces, and records what it contains.
func (p *Partition) adoptPast(pr *Prepared, replaced []*generation) {
	p.removeOthers(func(gen *generation) bool { return slices.Contains(replaced, gen) })
	for _, x := range pr.retired {
		if x.compacted() && p.generationNamed(x.Name) == nil {
			p.retired.add(x)
		}
	}
}

// adoptEmptied retires the generations that the import knows to be empty, unless the partition has a
// copy that is as new. It reports whether it has removed one.
func (p *Partition) adoptEmptied(pr *Prepared) (removed bool) {
	emptied := slices.DeleteFunc(slices.Clone(pr.retired), RetiredGeneration.compacted)
	for _, c := range pr.generations {
		if len(c.entries) == 0 {
			emptied = append(emptied, RetiredGeneration{c.name, c.seq})
		}
	}
	before := len(p.others)
	p.removeOthers(func(gen *generation) bool { return !pr.has(gen.name) && gen.seq < emptied.seq(gen.name) })
	for _, x := range emptied {
		if p.generationNamed(x.Name) == nil {
			p.retired.add(x)
		}
	}
	return len(p.others) < before
}

// removeOthers removes some of the other generations, with their entries.
func (p *Partition) removeOthers(remove func(*generation) bool) {
	p.others = slices.DeleteFunc(p.others, func(gen *generation) bool {
		if !remove(gen) {
			return false
		}
		p.release(gen.count)
		p.freeEntries(gen)
		return true
	})
}
