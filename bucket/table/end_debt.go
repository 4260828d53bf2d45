package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// While merges are expected, a refund that finds too few hits leaves a debt, because another holder may have the
// rest. But its caller may simply have refunded too much, and a counter cannot tell its later hits from earlier
// ones. So a debt is paid only with hits that a merge brings: those of a side that did not know the refund, and
// those that the counter gains in the merge. If that side has given its hits to another refund, any hits pay.
//
// For example, n2 has 2 hits and refunds 5, so 3 are owed. It then spends 4.
//
//   - If n1 returns 10 other hits, they pay the 3. The count is 7 + 4.
//   - If n1 returns 1 other hit, it pays 1. The count is 4: n2's later hits pay nothing.

// A debt is the state of a refund's account before a merge.
type debt struct {
	found int64  // the most hits that the refund had taken on either side
	used  uint64 // the highest count of its counter on a side that knew the refund
}

// addDebts adds the refunds of one side.
func (m *endMerge) addDebts(side mergeSide) {
	found := map[ID]int64{} // by refund
	targets := map[ID]ID{}  // by refund
	used := map[ID]uint64{} // by target
	for e := range side.entries {
		if auxKindOf(e) != auxEnd || !e.IsActive(m.now) {
			continue
		}
		if n := noteOf(e); n.kind == endRefund {
			found[n.id] -= n.changed // the changes of a refund are negative
			targets[n.id] = n.target()
			used[n.target()] = 0
		}
	}
	if len(found) == 0 {
		return
	}
	for e := range side.entries {
		target := refundTarget(e.ID)
		if sum, isRefunded := used[target]; isRefunded {
			used[target] = saturating.Add(sum, usedAlone(e, m.now))
		}
	}
	for refund, hits := range found {
		d := m.debts[refund]
		d.found = max(d.found, hits)
		d.used = max(d.used, used[targets[refund]])
		m.debts[refund] = d
	}
}

// refundTarget returns note.target for the refunds of a counter.
func refundTarget(counterID ID) ID {
	return ID{Key: uint64(keyPrefixOf(counterID)), Entry: endID(0, endRefund, counterID).Entry}
}

// usedAlone returns what counts in a counter's entry, without regard to other generations.
func usedAlone(e *entry, now bucket.Instant) uint64 {
	isCounter := !e.IsEmpty() && auxKindOf(e) != auxEnd && e.Kind() != counter.Attempts
	if !isCounter || now >= e.Expiry() {
		return 0
	}
	return e.Used(now, limitRequestOf(e).Limit.Count)
}

// completeRefund takes the hits that the account of a refund lacks, as far as they are the refund's.
func (m *endMerge) completeRefund(refund *note, req *LimitRequest, lacking int64, changes *shares) {
	d := m.debts[refund.id]
	o := refund.originOf(req)
	neverFound := min(lacking, max(int64(refund.hits)-d.found, 0))

	// The side that did not know the refund pays first.
	before := changes.sum()
	m.p.takeBackFrom(m.now, req, o, uint64(lacking), m.unaware(refund.id), changes)
	paid := before - changes.sum()
	lacking -= paid

	// Any generation pays the rest, as far as those hits are known to exist.
	due := uint64(lacking)
	if !m.hasRival(refund) {
		// What it had found once is certain, even if the merge has dropped the copies that it took that from.
		foundOnce := uint64(max(lacking-neverFound, 0))
		gained := saturating.Sub(m.usedNow(req), d.used)
		due = min(due, max(foundOnce, gained))
	}
	m.p.takeBack(m.now, req, o, due, nil, changes)
}

// usedNow is debt.used for the merged counter.
func (m *endMerge) usedNow(req *LimitRequest) (used uint64) {
	for _, x := range m.p.partsOf(m.now, req, nil, nil) {
		used = saturating.Add(used, usedAlone(x.e, m.now))
	}
	return used
}

// hasRival reports whether each side has an end of the refund's counter that the other lacks. One may then have
// taken the refund's hits in place of its own.
//
// For example, both sides have 3 hits. n1 refunds them. n2 spends 3 more and refunds those without a receipt,
// which takes the older 3 too. In the merge, n2's refund must take its newer hits, although n2 knew of it.
func (m *endMerge) hasRival(refund *note) bool {
	return m.onlyLocal[refund.target()] && m.onlyImported[refund.target()]
}

// noteRivals finds the counters that have a refund or a settlement which only one side knows.
func (m *endMerge) noteRivals(records []note) {
	for _, n := range records {
		if !n.kind.hasAccount() {
			continue
		}
		if _, isImported := m.imported[n.id]; !isImported {
			m.onlyLocal[n.target()] = true
		}
		if _, isLocal := m.local[n.id]; !isLocal {
			m.onlyImported[n.target()] = true
		}
	}
}
