package table

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

var (
	// ErrFull: the table or the partition would have more lines than it may.
	ErrFull = errors.New("bucket: no capacity for the counters: the table has reached max-counters, or the partition has 65,536")
	// ErrTooManyGenerations: the lines are of more histories than a partition can have.
	ErrTooManyGenerations = errors.New("bucket: counters of more than four histories; the sender may run an incompatible release")
	// ErrBadRecord: a record that no export makes, or records in the wrong order.
	ErrBadRecord = errors.New("bucket: invalid counter record; the sender may run an incompatible release")
)

// A Prepared holds lines that arrived. They are checked, and their room in the table is reserved,
// so that using them cannot fail. Every Prepared must be used by Replace, Apply, Merge or Discard.
// Using it again does nothing. It is for one goroutine.
type Prepared struct {
	partition   *Partition     // nil: it was used
	asOf        bucket.Instant // when the lines were made
	seq         uint64         // the sender's count of changes
	full        bool           // see Lines.Whole
	generations []preparedGeneration
	retired     []RetiredGeneration
	reserved    int // lines that the table counts for this Prepared
}

type preparedGeneration struct {
	name    GenerationName
	seq     uint64
	entries []entry // sorted by ID; of changes, those that have expired are to be dropped
}

// PrepareInto makes lines from what arrived, as they are at now, and reserves room for them. It
// reuses the memory of pr, which must be new or used. Use the result with Replace or Apply if the
// partition is shut, and with Merge if it is not. Until then, lines that leave this partition make
// no room for others.
//
// Errors are ErrFull, ErrHistories and ErrBadRecord. After an error pr counts as used.
func (p *Partition) PrepareInto(pr *Prepared, now bucket.Instant, export *Export) error {
	return p.prepare(pr, now, export, false)
}

func (p *Partition) prepare(pr *Prepared, now bucket.Instant, export *Export, whatFits bool) error {
	if pr.partition != nil {
		panic("bucket: PrepareInto called with a Prepared that is still in use")
	}
	now = clamp(now)
	if len(export.Generations) > maxGenerations {
		return fmt.Errorf("prepare counters of %d histories: %w", len(export.Generations), ErrTooManyGenerations)
	}
	if n := export.Len(); n > MaxPartitionEntries {
		return fmt.Errorf("prepare %d counters: %w", n, ErrFull)
	}
	past := slices.Clone(export.Retired[:min(len(export.Retired), maxRetired)]) // it becomes the partition's
	*pr = Prepared{asOf: now, seq: export.Seq, full: export.Full, retired: past, generations: pr.generations[:0]}
	for i := range export.Generations {
		c := &export.Generations[i]
		if slices.ContainsFunc(pr.generations, func(o preparedGeneration) bool { return o.name == c.Name }) {
			return fmt.Errorf("prepare history %v twice: %w", c.Name, ErrBadRecord)
		}
		x := pr.add(c)
		var err error
		x.entries, err = c.appendEntries(x.entries, now, export.Full)
		if err != nil {
			return err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := pr.len(); !pr.full && p.entryCount()+n <= MaxPartitionEntries && p.table.reserve(n) {
		// Changes reserve room as if all of them were new lines. To find out which are would take
		// as long as applying them, and that releases what was too much.
		pr.partition, pr.reserved = p, n
		p.preparedCount++
		return nil
	}
	_, total := p.capacityFor(pr)
	if total > MaxPartitionEntries {
		p.expireLocked(now)
		_, total = p.capacityFor(pr)
	}
	if total > MaxPartitionEntries || !p.reserveNew(now, pr, whatFits) {
		return fmt.Errorf("prepare %d counters in addition to %d: %w", export.Len(), p.entryCount(), ErrFull)
	}
	pr.partition = p
	p.preparedCount++
	return nil
}

// add adds a history without lines, and reuses the memory of one that was there before.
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

// appendEntries appends the lines as they are at now. If the copy is whole, it leaves out those that have
// expired. It checks that the records are sorted, that none comes twice, and that no key has too
// many.
func (c *GenerationExport) appendEntries(list []entry, now bucket.Instant, whole bool) ([]entry, error) {
	list = slices.Grow(list, len(c.Records))
	run := 0 // lines of the current key
	for i := range c.Records {
		r := &c.Records[i]
		e, ok := r.entry(now)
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
			ok = c.Records[j].family() != r.family()
		}
		if !ok {
			return nil, fmt.Errorf("record %d of history %v: %w", i, c.Name, ErrBadRecord)
		}
		if !whole || now < e.expiry() {
			list = append(list, e)
		}
	}
	return list, nil
}

// capacityFor returns how many lines the table will have more once pr is used, and how many the
// partition will have. It does not know how pr will be used, so it returns the most of all ways.
func (p *Partition) capacityFor(pr *Prepared) (more, total int) {
	have, n := p.entryCount(), pr.len()
	credit := p.preparedCount == 0 // else another Prepared may count on the room of the lines that are here
	if !pr.full || (p.access == Closed && pr.seq == p.own.seq) {
		// Apply adds lines one by one.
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

// missing returns how many of the lines h does not have.
func (x *preparedGeneration) missing(gen *generation) int {
	k := 0
	for i := range x.entries {
		if e := &x.entries[i]; gen == nil || gen.find(e.id, e.family()) == nil {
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

// markUsed returns false if pr was used before. The caller holds the partition's lock.
func (pr *Prepared) markUsed(p *Partition) bool {
	ok := pr.partition == p
	pr.partition = nil
	return ok
}

// finishPrepared corrects the table's count of lines: `put` lines came in, and pr had reserved room
// for more or fewer.
func (p *Partition) finishPrepared(pr *Prepared, put int) {
	d := put - pr.reserved
	p.preparedCount--
	if p.preparedCount == 0 {
		d -= p.freedWhilePrepared
		p.freedWhilePrepared = 0
	}
	p.table.entries.Add(int64(d))
}

// release counts k lines fewer. While a Prepared waits, the table keeps counting them, because the
// Prepared may need their room.
func (p *Partition) release(k int) {
	if p.preparedCount > 0 {
		p.freedWhilePrepared += k
		return
	}
	p.table.release(k)
}

// Discard releases the reserved room. It does nothing if pr is nil or was used.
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
func (gs *generationSet) skipEntries(pr *Prepared, k int) (n int) {
	for i := range pr.generations {
		c := &pr.generations[i]
		gen := gs.generationNamed(c.name)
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
