package table

import "github.com/stint-limiter/stint/bucket"

// While merges are expected, a refund that finds too few hits leaves a debt, because another holder may have the
// rest. But its caller may simply have refunded too much, and a counter cannot tell its later hits from earlier
// ones. So a debt is paid only with hits that a merge brings: those of a side that did not know the refund, and
// those that the counter gains in the merge. If that side has given its hits to another refund, any hits pay.

// A debt is the state of a refund's account before a merge.
type debt struct {
	found int64  // the most hits that the refund had taken on either side
	used  uint64 // the highest count of its counter on a side that knew the refund
}

// addDebts adds the refunds of one side, which is given as the entries of its generations.
func addDebts(debts map[ID]debt, now bucket.Instant, side [][]entry) {
	found, targets := map[ID]int64{}, map[ID]ID{}
	for _, entries := range side {
		for i := range entries {
			if e := &entries[i]; e.auxKind() == auxEnd && e.auxActive(now) && noteOf(e).kind == endRefund {
				n := noteOf(e)
				found[n.id] -= n.changed
				targets[n.id] = n.target()
			}
		}
	}
	if len(found) == 0 {
		return
	}
	used := map[ID]uint64{}
	for _, target := range targets {
		used[target] = 0
	}
	for _, entries := range side {
		for i := range entries {
			e := &entries[i]
			target := ID{uint64(keyPrefixOf(e.id)), endID(0, endRefund, e.id).Entry}
			if sum, isTarget := used[target]; isTarget {
				used[target] = addSat(sum, e.usedAlone(now))
			}
		}
	}
	for id, hits := range found {
		debts[id] = debt{max(debts[id].found, hits), max(debts[id].used, used[targets[id]])}
	}
}

// usedAlone returns what counts in a counter's entry, without regard to other generations.
func (e *entry) usedAlone(now bucket.Instant) uint64 {
	if e.empty() || e.auxKind() == auxEnd || e.kind() == attempts || now >= e.expiry() {
		return 0
	}
	return e.used(now, e.limitRequest().Limit.Count)
}

// completeRefund takes the hits that the account of a refund lacks, as far as they are the refund's.
func (m *endMerge) completeRefund(t *note, req *LimitRequest, lacking int64, sh *shares) {
	d, o, before := m.debts[t.id], t.originOf(req), sh.sum()
	owed := min(lacking, max(int64(t.hits)-d.found, 0))
	m.p.takeBackFrom(m.now, req, o, uint64(lacking), m.unaware(t.id), sh)
	lacking += sh.sum() - before
	var used uint64
	for _, x := range m.p.partsOf(m.now, req, nil, nil) {
		used = addSat(used, x.e.usedAlone(m.now))
	}
	// What it had found once is certain, even if the merge has dropped the copies that it took that from.
	due := max(uint64(max(lacking-owed, 0)), min(uint64(lacking), subSat(used, d.used)))
	if m.hasRival(t) {
		due = uint64(lacking)
	}
	m.p.takeBack(m.now, req, o, due, nil, sh)
}

// hasRival reports whether each side has an end of the refund's counter that the other lacks. One may then have
// taken the refund's hits in place of its own.
func (m *endMerge) hasRival(t *note) bool {
	return m.onlyLocal[t.target()] && m.onlyImported[t.target()]
}

// noteRivals finds the counters that have a refund or a settlement which only one side knows.
func (m *endMerge) noteRivals(records []note) {
	m.onlyLocal, m.onlyImported = map[ID]bool{}, map[ID]bool{}
	for _, n := range records {
		_, isLocal := m.local[n.id]
		switch _, isImported := m.imported[n.id]; {
		case !n.kind.hasAccount():
		case !isImported:
			m.onlyLocal[n.target()] = true
		case !isLocal:
			m.onlyImported[n.target()] = true
		}
	}
}
