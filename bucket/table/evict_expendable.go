package table

import (
	"math/bits"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A client gives each check an ID by itself, only so that a rare retry counts once. The record of such a check is
// expendable: it uses capacity that is free, and gives it up before any other entry of any partition is evicted or
// refused. The table lists the partitions that may have one, because a partition's own few entries often have none.

// ExpendableRecord is the Refundable of a Once that spends hits and whose job record is expendable. Refundable has no
// other meaning for such a check.
const ExpendableRecord = bucket.RefundableNothing

func wantsExpendableRecord(job Job, reqs []LimitRequest) bool {
	return job.Op == bucket.Once && reqs[0].Refundable == ExpendableRecord
}

func isExpendable(e *entry) bool {
	return auxKindOf(e) == auxJob && jobRecord{e}.state()&^jobTagMask == jobExpendable
}

// setExpendable lists the partition, or takes it off the list. The caller holds its lock.
func (p *Partition) setExpendable(mayHaveAny bool) {
	word, bit := &p.table.expendable[p.index/64], uint64(1)<<(p.index%64)
	switch isListed := word.Load()&bit != 0; {
	case mayHaveAny && !isListed:
		word.Or(bit)
	case !mayHaveAny && isListed:
		word.And(^bit)
	}
}

// freeCapacity drops expendable records until the table has room for k entries, and reports whether it has. held is
// the partition whose lock the caller holds, or nil.
func (t *Table) freeCapacity(k int, held *Partition) bool {
	hasRoom := func() bool { return t.entries.Load()+int64(k) <= t.maxEntries.Load() }
	locks := lockBudget{held: held, attempts: maxLockAttempts}
	for w := 0; w < len(t.expendable) && !hasRoom(); w++ {
		for word := t.expendable[w].Load(); word != 0 && !hasRoom(); word &= word - 1 {
			if p := &t.partitions[w*64+bits.TrailingZeros64(word)]; locks.lock(p) {
				p.dropExpendable()
				locks.unlock(p)
			}
		}
	}
	return hasRoom()
}

func (p *Partition) dropExpendable() {
	if p.access == Frozen || p.preparedCount > 0 {
		return
	}
	for gen := range p.generations {
		p.release(gen.removeIf(func(e *entry) bool {
			if !isExpendable(e) {
				return false
			}
			p.markUnsaved(e)
			return true
		}))
	}
	p.setExpendable(false)
}

func (pr *Prepared) hasExpendable() bool {
	return slices.ContainsFunc(pr.generations, func(c preparedGeneration) bool {
		return slices.ContainsFunc(c.entries, func(e entry) bool { return isExpendable(&e) })
	})
}

// skipExpendable removes the expendable records from an import.
func (pr *Prepared) skipExpendable() {
	for i := range pr.generations {
		c := &pr.generations[i]
		c.entries = slices.DeleteFunc(c.entries, func(e entry) bool { return isExpendable(&e) })
	}
}
