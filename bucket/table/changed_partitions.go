package table

import "math/bits"

// The table lists the partitions that have changed, so that replication need not lock all the others
// twenty times a second.

// listAsChanged adds the partition to those that TakeChanged yields.
func (p *Partition) listAsChanged() {
	if !p.isListed {
		p.isListed = true
		p.table.changed[p.index/64].Or(1 << (p.index % 64))
	}
}

// HasChanged reports whether TakeChanged would yield a partition. It takes no lock.
func (t *Table) HasChanged() bool {
	for w := range t.changed {
		if t.changed[w].Load() != 0 {
			return true
		}
	}
	return false
}

// TakeChanged yields the partitions whose entries have changed since it last yielded them. Imports and
// Clear do not count, because their caller knows of them. Read a partition's Seq after it was yielded.
func (t *Table) TakeChanged(yield func(partition int) bool) {
	for w := range t.changed {
		for word := t.changed[w].Load(); word != 0; word &= word - 1 {
			i := w*64 + bits.TrailingZeros64(word)
			t.partitions[i].unlist()
			if !yield(i) {
				return
			}
		}
	}
}

func (p *Partition) unlist() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isListed = false
	p.table.changed[p.index/64].And(^(uint64(1) << (p.index % 64)))
}
