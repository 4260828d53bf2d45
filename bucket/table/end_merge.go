package table

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A merge joins two sides: the partition, and the export of another node. It keeps the newer copy of
// each generation, and with them the end records (end_record.go) of both sides. Two steps then make
// every end apply once, in any order of merges:
//
//  1. Removals. A side that has a record has removed its target from all its generations: hits that
//     were reset, a permit, a value or a ticket. So each record that only one side had is applied to the
//     generations from the other side.
//  2. Amounts. The account of each refund and settlement is balanced (end_account.go).

// An endSet has the end records of one side, and for a settlement when it was written. Other records
// have unique IDs. Their times must not be compared, because a late export makes them look newer.
type endSet map[ID]bucket.Instant

// has reports whether the side has a record. A job ID may be used again, so an earlier record with
// the same ID is another one.
func (s endSet) has(id ID, written bucket.Instant) bool {
	at, ok := s[id]
	return ok && at+maxTransferSkew >= written
}

// addFrom adds the end records among the entries.
func (s endSet) addFrom(now bucket.Instant, entries []entry) {
	for i := range entries {
		e := &entries[i]
		if e.auxKind() != auxEnd || !e.auxActive(now) {
			continue
		}
		var written bucket.Instant
		if endOf(e.data[fixedHits]).kind.isSettlement() {
			written = e.fixedStart()
		}
		s[e.id] = max(s[e.id], written)
	}
}

// An endMerge is the state of a merge's work on ends.
type endMerge struct {
	p               *Partition
	now             bucket.Instant
	local, imported endSet        // before the merge
	kept, taken     []*generation // the generations that come from the partition, and from the import
	debts           map[ID]debt   // by the ID of a refund's notes
	// These are by note.target. See noteRivals for the first two.
	onlyLocal, onlyImported, hasPutBack map[ID]bool
	// resets has when each counter was last reset.
	resets map[ID]bucket.Instant
	// hasLaterHits has the resets whose counter has a timeline with later hits, by the ID of their record.
	hasLaterHits map[ID]bool
}

// newEndMerge notes the end records of both sides, before their generations are merged.
func (p *Partition) newEndMerge(pr *Prepared) *endMerge {
	m := &endMerge{p: p, now: pr.asOf, local: endSet{}, imported: endSet{}, resets: map[ID]bucket.Instant{}, hasLaterHits: map[ID]bool{}}
	var local, imported [][]entry
	for gen := range p.generations {
		m.local.addFrom(m.now, gen.Items)
		local = append(local, gen.Items)
	}
	for i := range pr.generations {
		m.imported.addFrom(m.now, pr.generations[i].entries)
		imported = append(imported, pr.generations[i].entries)
	}
	m.debts, m.hasPutBack = map[ID]debt{}, map[ID]bool{}
	addDebts(m.debts, m.now, local)
	addDebts(m.debts, m.now, imported)
	return m
}

// finish applies the ends. taken are the generations that came from the import.
func (m *endMerge) finish(taken []*generation) {
	m.taken = taken
	for gen := range m.p.generations {
		if !slices.Contains(taken, gen) {
			m.kept = append(m.kept, gen)
		}
	}
	records := m.latestRecords()
	m.noteRivals(records)
	for _, n := range records {
		if !n.kind.hasAccount() {
			m.remove(n)
		}
	}
	m.voidTickets(records, m.local, m.kept)
	m.voidTickets(records, m.imported, m.taken)
	for _, n := range records {
		if n.kind.hasAccount() {
			m.balance(n)
		}
	}
	for _, n := range records {
		if n.kind == endRefund && m.hasPutBack[n.target()] { // those hits may be the ones that it lacks
			m.balance(n)
		}
	}
}

// latestRecords returns the latest record of each end, oldest first.
func (m *endMerge) latestRecords() (records []note) {
	ids := maps.Clone(m.local)
	maps.Copy(ids, m.imported)
	for id := range ids {
		var latest note
		m.p.eachAux(m.now, id, func(_ *generation, e *entry) {
			if e.fixedStart() > latest.written {
				latest = noteOf(e)
			}
		})
		// In its last moments a record may have expired on the other side, after it was applied there.
		if m.now+maxTransferSkew < latest.ends && latest.kind != endNothing {
			records = append(records, latest)
		}
	}
	slices.SortFunc(records, func(a, b note) int {
		return cmp.Or(cmp.Compare(a.written, b.written), cmp.Compare(a.id.Key, b.id.Key), cmp.Compare(a.id.Entry, b.id.Entry))
	})
	return records
}

// unaware returns the generations of the side that did not have an end record.
func (m *endMerge) unaware(id ID) []*generation {
	if written, ok := m.local[id]; ok && !m.imported.has(id, written) {
		return m.taken
	}
	if written, ok := m.imported[id]; ok && !m.local.has(id, written) {
		return m.kept
	}
	return nil
}

// remove applies an end without an account.
func (m *endMerge) remove(n note) {
	if n.kind == endVoid {
		m.resets[n.target()] = n.written // the records are sorted
	}
	before := n.written + n.kind.grace()
	for _, gen := range m.unaware(n.id) {
		targets := gen.targetsOf(n)
		switch n.kind {
		case endVoid, endVoidKey, endRelease:
			for _, target := range targets {
				e := gen.find(target.id, target.family())
				if later := gen.stepsAfter(m.now, target.id, n.written); len(later) > 0 {
					m.p.voidExcept(m.now, n, later, gen, e)
					m.hasLaterHits[n.id] = true
				} else {
					m.p.void(m.now, before, gen, e)
				}
			}
		case endValue:
			if len(targets) == 1 && targets[0].hasOnlyCheck(n.hits) {
				m.p.void(m.now, before, gen, gen.find(targets[0].id, fixedFamily))
			}
		}
	}
}

// voidTickets notes in the tickets of one side that a reset on the other has removed their hits.
func (m *endMerge) voidTickets(records []note, known endSet, side []*generation) {
	resets := map[uint64]bucket.Instant{} // by the ID.Entry of the tickets
	for _, n := range records {
		switch {
		case n.kind != endVoid || known.has(n.id, 0):
		case m.hasLaterHits[n.id]:
			resets[n.ticketID().Entry] = n.written
		default:
			resets[n.ticketID().Entry] = n.written + n.kind.grace()
		}
	}
	if len(resets) == 0 {
		return
	}
	for _, gen := range side {
		for i := range gen.size() {
			if e := gen.at(i); e.auxKind() == auxTicket && e.fixedStart() <= resets[e.id.Entry] {
				e.data[ticketVoid] = 1
			}
		}
	}
}

// target identifies the entry that a record applies to, as far as the record does.
func (n *note) target() ID { return ID{uint64(n.keyPrefix), n.id.Entry} }

// An account is the notes of one refund or settlement.
type account struct {
	template note // for further notes
	notes    []placedNote
	// isComplete means that the notes have all that the end has changed.
	isComplete bool
}

type placedNote struct {
	note
	gen   *generation
	isNew bool // it replaces a ticket in this merge
}

func (n *placedNote) refundOrder() int {
	switch {
	case n.isNew:
		return 0
	case !n.has(replacesTicket):
		return 1
	}
	return 2
}

// accountOf collects the notes of an end. It drops those of an earlier job with the same ID. ranAt is
// when the job was last known to run, or 0.
func (m *endMerge) accountOf(latest note, ranAt bucket.Instant) account {
	m.p.eachAux(m.now, latest.id, func(_ *generation, e *entry) {
		if n := noteOf(e); n.has(replacesTicket) {
			ranAt = max(ranAt, n.written)
		}
	})
	a := account{template: latest, isComplete: true}
	t := &a.template
	m.p.eachAux(m.now, latest.id, func(gen *generation, e *entry) {
		n := noteOf(e)
		if n.isOfJobBefore(ranAt) {
			m.p.dropEntry(m.now, gen, e)
			return
		}
		a.notes = append(a.notes, placedNote{note: n, gen: gen})
		// A settlement that found no ticket has changed nothing, so any release's record of it will do.
		a.isComplete = a.isComplete && (n.has(isAccounted) || n.kind == endCharge)
		t.ends = min(t.ends, n.ends)
		switch {
		case n.kind == endRefund:
			t.hits = max(t.hits, n.hits)
		case n.written < t.written: // the first settlement wins
			t.hits, t.written = n.hits, n.written
		}
	})
	t.changed, t.flags = 0, t.flags&(refundsOldest|isUnproven)
	if a.isComplete {
		t.flags |= isAccounted
	}
	if t.kind.isSettlement() {
		t.kind = endSettle
	}
	return a
}

// balance makes a refund or a settlement change its counter by what it is due.
func (m *endMerge) balance(latest note) {
	tickets := m.ticketsOf(latest)
	var ranAt bucket.Instant
	for _, t := range tickets {
		ranAt = max(ranAt, t.e.fixedStart())
	}
	a := m.accountOf(latest, ranAt)
	req := m.p.counterOf(m.now, latest)
	resetAt := m.resets[latest.target()]
	var sh shares
	for _, t := range tickets {
		m.replaceTicket(&a, t.gen, req, resetAt, &sh)
	}
	if req != nil && a.template.written > resetAt && m.now+noteMargin < a.template.ends && !m.isTicketOverwritten(&a) {
		m.correct(&a, req, &sh)
	}
	if sh.n > 0 {
		m.p.post(m.now, a.template, req, &sh)
	}
}

// isTicketOverwritten reports whether a settlement lacks its ticket because a later job has the same ID.
// Its cost must then stay, although no note proves the reservation.
func (m *endMerge) isTicketOverwritten(a *account) (isOverwritten bool) {
	hasTicket := func(n placedNote) bool { return n.has(replacesTicket) }
	if !a.template.kind.isSettlement() || slices.ContainsFunc(a.notes, hasTicket) {
		return false
	}
	m.p.eachAux(m.now, a.template.ticketID(), func(_ *generation, e *entry) {
		isOverwritten = isOverwritten || a.template.isOfJobBefore(e.fixedStart())
	})
	return isOverwritten
}

func (n *note) ticketID() ID {
	return ID{n.id.Key, uint64(ticketWindow)<<hashBits | n.id.Entry&hashMask}
}

// ticketsOf returns the open tickets of a settled job. They are valid until an entry is dropped.
func (m *endMerge) ticketsOf(n note) (tickets []part) {
	if !n.kind.isSettlement() {
		return nil
	}
	for _, gen := range m.unaware(n.id) {
		if e := gen.find(n.ticketID(), fixedFamily); e != nil && e.auxActive(m.now) && !n.isOfJobBefore(e.fixedStart()) {
			tickets = append(tickets, part{gen, e})
		}
	}
	return tickets
}

// replaceTicket drops a generation's ticket, and adds its reservation to the account. req is nil if
// no generation has the counter.
func (m *endMerge) replaceTicket(a *account, gen *generation, req *LimitRequest, resetAt bucket.Instant, sh *shares) {
	ticket := gen.find(a.template.ticketID(), fixedFamily)
	reserved, o := ticket.data[fixedHits], origin{at: max(ticket.fixedStart()-maxTransferSkew, 0)}
	if req != nil {
		o = m.p.originOfAux(ticket, req)
		m.p.pending.removeReserved(o.at, req.ID, reserved)
	}
	if ticket.data[ticketVoid] != 0 || ticket.fixedStart() <= resetAt {
		reserved = min(reserved, uint64(a.template.hits)) // its hits are gone, so none can be refunded
	}
	m.p.dropEntry(m.now, gen, ticket)
	s := sh.of(gen)
	s.hits, s.ticket, s.hasTicket = s.hits+int64(reserved), o, true
	n := placedNote{note: a.template, gen: gen, isNew: true}
	n.flags, n.changed = n.flags|replacesTicket, int64(reserved)
	n.setOrigin(req, o)
	a.notes = append(a.notes, n)
}

// surplus returns by how much the end has left the count too high.
func (a *account) surplus() (hits int64) {
	var reserved int64
	hasTicket := false
	for _, n := range a.notes {
		hits += n.changed
		if n.has(replacesTicket) {
			hasTicket, reserved = true, max(reserved, n.changed)
		}
	}
	switch t := &a.template; {
	case t.kind == endRefund:
		return hits + int64(t.hits)
	case !hasTicket:
		return hits
	case t.hits == keepsReserved:
		return hits - reserved
	default:
		return hits - int64(t.hits)
	}
}

// correct refunds an account's surplus, or spends what it lacks.
func (m *endMerge) correct(a *account, req *LimitRequest, sh *shares) {
	if !a.isComplete { // only what the new tickets have reserved beyond the cost is certain to be too much
		a.notes = slices.DeleteFunc(a.notes, func(n placedNote) bool { return !n.isNew })
	}
	t, surplus := &a.template, a.surplus()
	switch {
	case !a.isComplete && (t.kind == endRefund || surplus < 0):
		return
	case surplus < 0:
		m.p.putBack(m.now, t.written, req, uint64(-surplus), sh)
		m.hasPutBack[t.target()] = true
		return
	case t.kind == endRefund:
		m.completeRefund(t, req, surplus, sh)
		return
	}
	// The surplus is in a reservation that was just added, or else in a cost that was charged twice.
	slices.SortStableFunc(a.notes, func(a, b placedNote) int { return cmp.Compare(a.refundOrder(), b.refundOrder()) })
	for _, n := range a.notes {
		if hits := min(surplus, n.changed); hits > 0 {
			sh.add(n.gen, -int64(m.p.takeBack(m.now, req, n.originOf(req), uint64(hits), n.gen, sh)))
			surplus -= hits
		}
	}
}

// counterOf returns a limit for the counter that a note is about, or nil if no generation knows it.
func (gs *generationSet) counterOf(now bucket.Instant, n note) (req *LimitRequest) {
	for gen := range gs.generations {
		gen.eachWithPrefix(n.keyPrefix, func(e *entry) {
			switch {
			case e.auxKind() == auxEnd:
				if stub := noteOf(e); req == nil && stub.has(isStub) && e.id.Entry == n.id.Entry {
					req = limitOfStub(e)
				}
			case !n.appliesTo(e), e.kind() == attempts, !gs.mayCount(e, now):
			default:
				req = e.limitRequest()
			}
		})
	}
	return req
}

// appliesTo reports whether an entry with the record's keyPrefix is its target.
func (n *note) appliesTo(e *entry) bool {
	return e.auxKind() != auxEnd && targetHash(n.kind, e.id) == n.id.Entry&hashMask
}

// targetsOf returns copies of the entries that an end record applies to.
func (gen *generation) targetsOf(n note) (targets []entry) {
	gen.eachWithPrefix(n.keyPrefix, func(e *entry) {
		if n.appliesTo(e) {
			targets = append(targets, *e)
		}
	})
	return targets
}

// eachWithPrefix calls f with each entry whose ID.Key begins with these keyPrefixBits.
func (gen *generation) eachWithPrefix(prefix uint32, f func(*entry)) {
	if gen.count == 0 {
		return
	}
	const shift = 64 - keyPrefixBits
	first := uint64(prefix) << shift
	lastHome := gen.home(first | (1<<shift - 1))
	for i := gen.search(ID{Key: first}); i < gen.size(); i++ {
		switch e := gen.at(i); {
		case e.empty() && i >= lastHome, !e.empty() && e.id.Key>>shift > uint64(prefix):
			return
		case !e.empty() && e.id.Key >= first:
			f(e)
		}
	}
}

// void removes what an entry has recorded before an instant. Where the entry cannot tell earlier hits
// from later ones, as in a fixed window or within a slot, it removes both. See voidExcept.
func (p *Partition) void(now, before bucket.Instant, gen *generation, e *entry) {
	switch {
	case p.expired(e, now):
	case e.family() == slidingFamily:
		p.refundEntry(now, -1, e.limitRequest(), e.hitsBefore(now, before), gen, e)
	case e.kind() == fixed && e.fixedStart() <= before, e.kind() == token && e.notFullSince() <= before:
		p.dropEntry(now, gen, e)
	}
}

// hitsBefore returns how many hits of a sliding window may have been spent before an instant.
func (e *entry) hitsBefore(now, before bucket.Instant) (n uint64) {
	if e.kind() != exact {
		g := e.layout()
		before = g.Start(g.Slot(before)+1) - 1
	}
	var buf [40]timedHits
	for _, h := range e.hits(now, &buf) {
		if h.at <= before {
			n = addSat(n, h.count)
		}
	}
	return n
}

// limitRequest returns a limit that could have written the counter. A merge has no check that would
// tell it the real one.
func (e *entry) limitRequest() *LimitRequest {
	l := bucket.Limit{Window: e.id.Window(), Count: 1}
	switch e.kind() {
	case exact:
		l.Algorithm, l.Count = bucket.SlidingWindow, maxExact
	case fixed:
		l.Algorithm = bucket.FixedWindow
		if e.param() == firstHit {
			l.Algorithm = bucket.FirstHitWindow
		}
	case token:
		// The entry expires when its missing tokens are refilled, which gives the rate.
		missing := float64(e.data[tokenWhole])*float64(e.span()) + float64(e.data[tokenPart])
		count := math.Round(missing / float64(max(e.expiry()-e.writtenAt(), 1)))
		l.Algorithm, l.Count = bucket.TokenBucket, uint32(min(max(count, 1), math.MaxUint32))
	default:
		g := e.layout()
		l.Algorithm, l.Count = bucket.SlidingWindow, uint32(g.MaxHits())
	}
	return &LimitRequest{ID: e.id, Limit: l}
}
