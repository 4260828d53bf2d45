package table

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

var (
	// ErrFull means that an import would exceed the capacity of the table or the partition.
	ErrFull = errors.New("bucket: no capacity for the counters: the table has reached max-counters, or the partition has 65,536")
	// ErrTooManyGenerations means that an export has more generations than a partition can have.
	ErrTooManyGenerations = errors.New("bucket: counters of more than four generations; the sender may run an incompatible release")
	// ErrBadRecord means that an export has an invalid record, or records in the wrong order.
	ErrBadRecord = errors.New("bucket: invalid counter record; the sender may run an incompatible release")
)

// A Prepared is a validated import whose capacity is reserved, so applying it cannot fail. It must
// be consumed by Replace, Apply, Merge or Discard; further calls do nothing. It is not safe for
// concurrent use.
type Prepared struct {
	partition   *Partition     // nil once it is consumed
	asOf        bucket.Instant // when the records were converted
	seq         uint64         // the sender's sequence number
	full        bool           // see Export.Full
	generations []preparedGeneration
	layers      []entry // of the histories of token buckets; they need no capacity
	retired     retiredList
	reserved    int // entries that the table counts for this Prepared
}

type preparedGeneration struct {
	name    GenerationName
	seq     uint64
	entries []entry // sorted by ID; in changes, an expired entry means a removal
}

// PrepareInto converts an export to entries as of now, and reserves capacity for them. It reuses
// the memory of pr, which must be new or consumed. Pass the result to Replace or Apply if the
// partition is closed, and to Merge otherwise. Until then, removing entries from this partition
// frees no capacity.
//
// Errors are ErrFull, ErrTooManyGenerations and ErrBadRecord. After an error, pr counts as consumed.
func (p *Partition) PrepareInto(pr *Prepared, now bucket.Instant, export *Export) error {
	return p.prepare(pr, now, export, fitAll)
}

func (p *Partition) prepare(pr *Prepared, now bucket.Instant, export *Export, fit fitting) error {
	if err := pr.convert(now, export); err != nil {
		return err
	}
	return p.reserveFor(pr, fit)
}

// convert sets pr to the entries of an export.
func (pr *Prepared) convert(now bucket.Instant, export *Export) error {
	if pr.partition != nil {
		panic("bucket: PrepareInto called with a Prepared that is still in use")
	}
	now = clamp(now)
	if len(export.Generations) > maxGenerations {
		return fmt.Errorf("prepare counters of %d generations: %w", len(export.Generations), ErrTooManyGenerations)
	}
	if n := export.Len(); n > MaxPartitionEntries {
		return fmt.Errorf("prepare %d counters: %w", n, ErrFull)
	}
	retired := slices.Clone(export.Retired[:min(len(export.Retired), maxRetired)]) // it becomes the partition's
	*pr = Prepared{asOf: now, seq: export.Seq, full: export.Full, retired: retired, generations: pr.generations[:0]}
	for i := range export.Generations {
		c := &export.Generations[i]
		if pr.has(c.Name) {
			return fmt.Errorf("prepare generation %v twice: %w", c.Name, ErrBadRecord)
		}
		x := pr.add(c)
		var err error
		x.entries, err = c.appendEntries(x.entries, &pr.layers, clamp(now.Add(-export.Age)), export.Full)
		if err != nil {
			return err
		}
	}
	return nil
}

// reserveFor reserves the capacity for converted entries.
func (p *Partition) reserveFor(pr *Prepared, fit fitting) error {
	now, offered := pr.asOf, pr.len()
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := pr.len(); !pr.full && p.entryCount()+n <= MaxPartitionEntries && p.table.reserve(n) {
		// Reserve capacity as if all changes were new entries. Looking them up would take as long
		// as applying them, and Apply releases the excess.
		pr.partition, pr.reserved = p, n
		p.preparedCount++
		return nil
	}
	_, total := p.capacityFor(pr)
	if total > MaxPartitionEntries {
		p.expireLocked(now)
		_, total = p.capacityFor(pr)
	}
	if total > MaxPartitionEntries || !p.reserveNew(now, pr, fit) {
		return fmt.Errorf("prepare %d counters in addition to %d: %w", offered, p.entryCount(), ErrFull)
	}
	pr.partition = p
	p.preparedCount++
	return nil
}

// add appends a generation without entries, reusing memory from an earlier import.
func (pr *Prepared) add(c *GenerationExport) *preparedGeneration {
	n := len(pr.generations)
	if n == cap(pr.generations) {
		pr.generations = append(pr.generations, preparedGeneration{})
	} else {
		pr.generations = pr.generations[:n+1]
	}
	x := &pr.generations[n]
	*x = preparedGeneration{name: c.Name, seq: c.Seq, entries: x.entries[:0]}
	return x
}

// appendEntries appends the entries as of now, omitting expired ones from a full export. It
// verifies that the records are sorted and unique, and that no key has too many. Layers go to their own list.
func (c *GenerationExport) appendEntries(list []entry, layers *[]entry, now bucket.Instant, whole bool) ([]entry, error) {
	list = slices.Grow(list, len(c.Records))
	run := 0 // entries of the current key
	for i := range c.Records {
		r := &c.Records[i]
		var e entry
		ok := importRecord(&e, r, now)
		if i > 0 {
			if before := &c.Records[i-1]; before.ID.Key == r.ID.Key {
				run++
				ok = ok && before.ID.Entry <= r.ID.Entry && run < maxKeyEntries
			} else {
				run = 0
				ok = ok && before.ID.Key < r.ID.Key
			}
		}
		for j := i - 1; ok && j >= 0 && c.Records[j].ID == r.ID; j-- {
			ok = c.Records[j].Family() != r.Family()
		}
		if !ok {
			return nil, fmt.Errorf("record %d of generation %v: %w", i, c.Name, ErrBadRecord)
		}
		switch {
		case r.ID.Entry == spacingEntry: // importSpacing reads it
		case auxKindOf(&e) == auxLayer:
			*layers = append(*layers, e)
		case !whole || now < e.Expiry():
			c.importSpacing(&e, r, now)
			list = append(list, e)
		}
	}
	return list, nil
}

// capacityFor returns how many entries pr adds to the table, and how many the partition will have.
// It does not know how pr will be consumed, so it returns the worst case.
func (p *Partition) capacityFor(pr *Prepared) (more, total int) {
	have, n := p.entryCount(), pr.len()
	credit := p.preparedCount == 0 // otherwise another Prepared may rely on the capacity of the current entries
	if !pr.full || (p.access == Closed && pr.seq == p.own.seq) {
		// Apply adds entries one by one.
		for _, c := range pr.generations {
			more += c.missing(p.generationNamed(c.name))
		}
		total = have + more
	}
	switch {
	case !pr.full:
		return more, total
	case p.access == Closed: // Replace drops what is here
		if credit {
			return max(more, n-have), max(total, n)
		}
		return max(more, n), max(total, n)
	}
	total = have
	for _, c := range pr.generations {
		old := 0
		if gen := p.generationNamed(c.name); gen != nil && credit {
			old = gen.count
		}
		more += max(0, len(c.entries)-old)
		total += max(0, len(c.entries)-old)
	}
	return more, total
}

// missing returns how many of the entries gen does not have.
func (x *preparedGeneration) missing(gen *generation) int {
	k := 0
	for i := range x.entries {
		if e := &x.entries[i]; gen == nil || gen.find(e.ID, e.Family()) == nil {
			k++
		}
	}
	return k
}

func (pr *Prepared) len() int {
	n := 0
	for _, c := range pr.generations {
		n += len(c.entries)
	}
	return n
}

// markUsed consumes pr, and returns false if it was already consumed. The caller holds the
// partition's lock.
func (pr *Prepared) markUsed(p *Partition) bool {
	ok := pr.partition == p
	pr.partition = nil
	return ok
}

// finishPrepared corrects the table's entry count and notes any pause, after entries were added
// under pr's reservation.
func (p *Partition) finishPrepared(pr *Prepared, added int) {
	p.mayHavePauses = p.mayHavePauses || (added > 0 && pr.full && pr.hasPause()) // applyEntry notes those of changes
	if pr.hasExpendable() {
		p.setExpendable(true)
	}
	d := added - pr.reserved
	p.preparedCount--
	freed := p.freedWhilePrepared
	if p.preparedCount > 0 {
		freed = min(freed, max(d, 0)) // pr has used this much, and another Prepared may rely on the rest
	}
	p.freedWhilePrepared -= freed
	p.table.entries.Add(int64(d - freed))
}

// release frees the capacity of k entries. While a Prepared is outstanding that is deferred,
// because it may rely on the capacity.
func (p *Partition) release(k int) {
	if p.preparedCount > 0 {
		p.freedWhilePrepared += k
		return
	}
	p.table.release(k)
}

// Discard releases the reserved capacity. It does nothing if pr is nil or consumed.
func (pr *Prepared) Discard() {
	if pr == nil || pr.partition == nil {
		return
	}
	p := pr.partition
	p.mu.Lock()
	defer p.mu.Unlock()
	pr.markUsed(p)
	p.finishPrepared(pr, 0)
}
