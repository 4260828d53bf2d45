package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// The entries of a counter in all generations are one counter, so a refund takes its hits from
// whichever has them. It reports what it took from each, for the end's account (end_account.go).

// A part is the entry of a counter in one generation.
type part struct {
	gen *generation
	e   *entry
}

// partsOf appends the parts of a counter in which something may still count. That of `first`, which
// may be nil, comes first.
func (gs *generationSet) partsOf(now bucket.Instant, req *LimitRequest, first *generation, parts []part) []part {
	for gen := range gs.generations {
		e := gen.find(req.ID, familyOf(req.Limit.Algorithm))
		switch {
		case e == nil || !gs.mayCount(e, now):
		case gen == first:
			parts = slices.Insert(parts, 0, part{gen, e})
		default:
			parts = append(parts, part{gen, e})
		}
	}
	return parts
}

// mayCount reports whether a counter's entry is in use. Unlike gs.expired, it ignores what is only kept
// for the next window or for replication.
func (gs *generationSet) mayCount(e *entry, now bucket.Instant) bool {
	switch {
	case gs.expired(e, now):
		return false
	case e.kind() == fixed:
		return now < e.fixedEnd()
	}
	return e.kind() != token || e.lacksTokens()
}

// isPlain reports whether an end with this origin needs only the own entry, and no account.
func (p *Partition) isPlain(req *LimitRequest, o origin) bool {
	hasCounter := func(gen *generation) bool { return gen.find(req.ID, familyOf(req.Limit.Algorithm)) != nil }
	return o.isExact() && !p.table.ExpectsMerges() && !slices.ContainsFunc(p.others, hasCounter)
}

// refundOwn refunds hits from the own entry of a plain counter.
func (p *Partition) refundOwn(now bucket.Instant, req *LimitRequest, at bucket.Instant, hits uint64) {
	switch e := p.own.find(req.ID, familyOf(req.Limit.Algorithm)); {
	case e == nil:
	case e.kind() == token:
		p.refundOwnTokens(now, at, req, hits, e)
	default:
		p.refundEntry(now, at, req, hits, &p.own, e)
	}
}

// refundOwnTokens refunds the tokens that are still missing because of these hits. Leased hits count as
// spent at the end of the lease, which is the instant in their receipt.
func (p *Partition) refundOwnTokens(now, at bucket.Instant, req *LimitRequest, hits uint64, e *entry) {
	if hasBeenFull := now >= e.expiry() || (0 <= at && at < e.notFullSince()); !hasBeenFull {
		back := p.takeFromLayers(now, at, req, hits, []part{{&p.own, e}})
		if !e.tokenReturn(now, req.Limit.Count, back) {
			p.dropEntry(now, &p.own, e)
			return
		}
	}
	p.afterRefund(e)
}

// notFullSince returns when the bucket with these parts was last full.
func notFullSince(parts []part) bucket.Instant {
	since := maxExpiry
	for _, x := range parts {
		since = min(since, x.e.notFullSince())
	}
	return since
}

// takeBack refunds hits from all generations, preferably from `first`, and subtracts them from the
// shares. It returns how many of them had already expired or been refilled.
func (p *Partition) takeBack(now bucket.Instant, req *LimitRequest, o origin, hits uint64, first *generation, sh *shares) (expired uint64) {
	var buf [maxGenerations]part
	if l := p.timelineOf(req.ID); l != nil {
		l.refund(o, hits)
	}
	return p.takeBackParts(now, req, o, hits, p.partsOf(now, req, first, buf[:0]), sh)
}

// takeBackFrom is takeBack for some generations only.
func (p *Partition) takeBackFrom(now bucket.Instant, req *LimitRequest, o origin, hits uint64, only []*generation, sh *shares) {
	parts := slices.DeleteFunc(p.partsOf(now, req, nil, nil), func(x part) bool { return !slices.Contains(only, x.gen) })
	if l := p.timelineOf(req.ID); l != nil && slices.Contains(only, &p.own) {
		l.refund(o, hits)
	}
	p.takeBackParts(now, req, o, hits, parts, sh)
}

func (p *Partition) takeBackParts(now bucket.Instant, req *LimitRequest, o origin, hits uint64, parts []part, sh *shares) (expired uint64) {
	switch {
	case hits == 0:
		return 0
	case req.Limit.Algorithm == bucket.SlidingWindow:
		return p.takeBackSliding(now, req, o, hits, parts, sh)
	case len(parts) == 0:
		return 0
	case req.Limit.Algorithm == bucket.TokenBucket:
		return p.takeBackTokens(now, req, o, hits, parts, sh)
	}
	isTheirWindow := func(x part) bool {
		return (o.isOldest() || x.e.windowStart() <= o.window) && (o.before == 0 || x.e.fixedStart() <= o.before)
	}
	if !slices.ContainsFunc(parts, isTheirWindow) {
		return hits
	}
	for _, x := range parts {
		n := min(hits, x.e.fixedUsed(now))
		p.refundEntry(now, -1, req, n, x.gen, x.e)
		sh.add(x.gen, -int64(n))
		hits -= n
	}
	return 0
}

// takeBackSliding refunds the hits at their origin. If there are too few, another refund has taken
// them in place of its own, so it goes on with the oldest.
func (p *Partition) takeBackSliding(now bucket.Instant, req *LimitRequest, o origin, hits uint64, parts []part, sh *shares) (expired uint64) {
	span := req.ID.Window().Micros()
	if !o.isOldest() && o.likely+span <= now {
		return hits
	}
	type candidate struct {
		timedHits
		gen    *generation
		isNear bool
	}
	var all [40]candidate
	candidates := all[:0]
	for _, x := range parts {
		var width bucket.Instant // of the time in which hits with one instant were spent
		if x.e.kind() == exact {
			width = 1 << exactShift(x.e.span())
		} else {
			width = bucket.Instant(x.e.layout().Width)
		}
		var buf [40]timedHits
		for _, h := range x.e.hits(now, &buf) {
			if o.before == 0 || h.at-width < o.before {
				candidates = append(candidates, candidate{h, x.gen, o.at <= h.at && h.at-width < o.at+o.slack})
			}
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.at, b.at) })
	for _, isNear := range [...]bool{true, false} {
		if !isNear && !o.isOldest() && o.at+span <= now {
			return hits // they may have expired instead
		}
		for _, c := range candidates {
			if c.isNear != isNear || hits == 0 {
				continue
			}
			n := min(hits, c.count)
			p.refundTimed(now, req, c.gen, timedHits{c.at, n})
			sh.add(c.gen, -int64(n))
			hits -= n
		}
	}
	return 0
}

// refundTimed refunds some of what entry.hits has listed for a generation's sliding window.
func (p *Partition) refundTimed(now bucket.Instant, req *LimitRequest, gen *generation, h timedHits) {
	if e := gen.find(req.ID, slidingFamily); e != nil {
		p.refundEntry(now, min(h.at, e.expiry()-e.span()), req, h.count, gen, e)
	}
}

// takeBackTokens refunds the tokens that are still missing because of the hits.
func (p *Partition) takeBackTokens(now bucket.Instant, req *LimitRequest, o origin, hits uint64, parts []part, sh *shares) (expired uint64) {
	count, span := req.Limit.Count, uint64(req.ID.Window().Micros())
	began := notFullSince(parts)
	if !o.isOldest() && o.at+o.slack < began || o.before != 0 && o.before < began {
		return hits // the bucket has been full since
	}
	back := p.takeFromLayers(now, o.at, req, hits, parts)
	expired = hits - back.rounded(span)
	latest := orderForRefund(parts, back, count)
	total := tokenAmount{}
	for _, x := range parts {
		total = total.plus(x.e.missingAtWrite(), span)
	}
	empties := back.min(total) == total
	for _, x := range parts {
		if back == (tokenAmount{}) {
			break
		}
		missing := x.e.missingAtWrite()
		taken, before := back.min(missing), back.rounded(span)
		if x.gen == latest && taken == missing && !empties {
			taken = taken.minus(tokenAmount{frac: 1}, span) // it has the latest summary, so it must stay
		}
		back = back.minus(taken, span)
		sh.add(x.gen, -int64(before-back.rounded(span)))
		if taken == missing {
			p.dropEntry(now, x.gen, x.e)
			continue
		}
		// Keep the time of the write, from which the refill is computed.
		missing = missing.minus(taken, span)
		x.e.tokenWrite(x.e.refillStart(count), missing.whole, missing.frac, count)
		p.afterRefund(x.e)
	}
	return expired
}

// orderForRefund sorts the parts of a token bucket, the last one written first, and returns its
// generation. They refill in sequence (generation_sum.go), so only its tokens are sure to be missing.
// The preferred part stays first if it still lacked all the tokens at that last write.
func orderForRefund(parts []part, back tokenAmount, count uint32) (latest *generation) {
	newestFirst := func(a, b part) int { return cmp.Compare(b.e.writtenAt(), a.e.writtenAt()) }
	last := slices.MinFunc(parts, newestFirst)
	whole, frac := parts[0].e.tokenSpent(last.e.writtenAt(), count)
	if back.min(tokenAmount{whole, frac}) != back {
		slices.SortStableFunc(parts, newestFirst)
	}
	return last.gen
}

// putBack spends hits as of an earlier instant, and adds them to the shares. It spends none that would
// have expired since.
func (p *Partition) putBack(now, at bucket.Instant, req *LimitRequest, hits uint64, sh *shares) {
	var buf [maxGenerations]part
	parts := p.partsOf(now, req, nil, buf[:0])
	p.addLayer(now, req)
	if len(parts) == 0 {
		p.putBackFirst(now, at, req, hits, sh)
		return
	}
	// Hits cannot be spent before an entry's last, so they are extended least in the oldest one.
	x := slices.MinFunc(parts, func(a, b part) int { return cmp.Compare(a.e.expiry(), b.e.expiry()) })
	hadBegun := func(x part) bool {
		return x.e.kind() == fixed && x.e.windowStart() <= at+maxTransferSkew || x.e.kind() == token && x.e.notFullSince() <= at+maxTransferSkew
	}
	switch {
	case x.e.family() == slidingFamily && now < at+x.e.span():
		x.e.spend(at, req, hits)
	case !slices.ContainsFunc(parts, hadBegun):
		return
	case x.e.kind() == fixed:
		// A reset that is yet to be merged removes nothing from an entry that began after it.
		x = slices.MinFunc(parts, func(a, b part) int { return cmp.Compare(a.e.fixedStart(), b.e.fixedStart()) })
		x.e.data[fixedHits] = addSat(x.e.data[fixedHits], hits)
	default:
		x = slices.MaxFunc(parts, func(a, b part) int { return cmp.Compare(a.e.writtenAt(), b.e.writtenAt()) })
		x.e.tokenWrite(x.e.writtenAt(), min(x.e.data[tokenWhole]+hits, maxMissing), x.e.data[tokenPart], req.Limit.Count)
	}
	p.recordChange(x.e)
	sh.add(x.gen, int64(hits))
}

// putBackFirst is putBack for a counter in which nothing counts.
func (p *Partition) putBackFirst(now, at bucket.Instant, req *LimitRequest, hits uint64, sh *shares) {
	fresh := entry{id: req.ID, header: uint64(kindFor(&req.Limit))}
	fresh.spend(at, req, hits)
	if now >= fresh.expiry() {
		return
	}
	e := p.own.find(req.ID, fresh.family())
	if e == nil {
		e = p.insertSpare(req.ID, fresh.kind())
	}
	if e == nil || e.kind() == fixed && at < e.fixedEnd() && now < e.expiry() {
		return // the window of the hits has ended
	}
	fresh.header |= e.header & changedMask
	*e = fresh
	p.recordChange(e)
	sh.add(&p.own, int64(hits))
}
