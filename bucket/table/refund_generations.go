package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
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
		e := gen.find(req.ID, counter.FamilyOf(req.Limit.Algorithm))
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

// sumOf appends the entries of the parts.
func sumOf(parts []part, to counter.Sum) counter.Sum {
	for _, x := range parts {
		to = append(to, x.e)
	}
	return to
}

// liveSum appends the entries of a counter in which something may still count.
func (gs *generationSet) liveSum(now bucket.Instant, req *LimitRequest, to counter.Sum) counter.Sum {
	var buf [maxGenerations]part
	return sumOf(gs.partsOf(now, req, nil, buf[:0]), to)
}

// mayCount reports whether a counter's entry is in use. Unlike gs.expired, it ignores what is only kept
// for the next window or for replication.
func (gs *generationSet) mayCount(e *entry, now bucket.Instant) bool {
	switch {
	case gs.expired(e, now):
		return false
	case e.Kind() == counter.Fixed:
		return now < e.FixedEnd()
	}
	return e.Kind() != counter.Token || e.LacksTokens()
}

// isPlain reports whether an end with this origin needs only the own entry, and no account.
func (p *Partition) isPlain(req *LimitRequest, o origin) bool {
	hasCounter := func(gen *generation) bool { return gen.find(req.ID, counter.FamilyOf(req.Limit.Algorithm)) != nil }
	return o.isExact() && !p.table.ExpectsMerges() && !slices.ContainsFunc(p.others, hasCounter)
}

// refundOwn refunds hits from the own entry of a plain counter. Leased hits count as spent at the end of the
// lease, which is the instant in their receipt.
func (p *Partition) refundOwn(now bucket.Instant, req *LimitRequest, at bucket.Instant, hits uint64) {
	switch e := p.own.find(req.ID, counter.FamilyOf(req.Limit.Algorithm)); {
	case e == nil:
	case e.Kind() != counter.Token:
		p.refundEntry(now, at, req, hits, &p.own, e)
	case e.RefundTokens(now, at, req.Limit.Count, hits, p.layersOf(req)):
		p.afterRefund(e)
	default:
		p.dropEntry(now, &p.own, e)
	}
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
		return (o.isOldest() || x.e.WindowStart() <= o.window) && (o.before == 0 || x.e.FixedStart() <= o.before)
	}
	if !slices.ContainsFunc(parts, isTheirWindow) {
		return hits
	}
	for _, x := range parts {
		n := min(hits, x.e.FixedUsed(now))
		p.refundEntry(now, counter.UnknownTime, req, n, x.gen, x.e)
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
		counter.TimedHits
		gen    *generation
		isNear bool
	}
	var all [40]candidate
	candidates := all[:0]
	for _, x := range parts {
		if len(parts) > 1 { // the refund may take another generation's hits of the same slot in place of its own
			if x.e.DropExpired(now) {
				p.recordChange(x.e)
			}
			x.e.ForgetSpacing()
		}
		width := x.e.Resolution()
		var buf [40]counter.TimedHits
		for _, h := range x.e.Hits(now, &buf) {
			if o.before == 0 || h.At-width < o.before {
				candidates = append(candidates, candidate{h, x.gen, o.at <= h.At && h.At-width < o.at+o.slack})
			}
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.At, b.At) })
	for _, isNear := range [...]bool{true, false} {
		if !isNear && !o.isOldest() && o.at+span <= now {
			return hits // they may have expired instead
		}
		for _, c := range candidates {
			if c.isNear != isNear || hits == 0 {
				continue
			}
			n := min(hits, c.Count)
			p.refundTimed(now, req, c.gen, counter.TimedHits{At: c.At, Count: n})
			sh.add(c.gen, -int64(n))
			hits -= n
		}
	}
	return 0
}

// refundTimed refunds some of what Entry.Hits has listed for a generation's sliding window.
func (p *Partition) refundTimed(now bucket.Instant, req *LimitRequest, gen *generation, h counter.TimedHits) {
	if e := gen.find(req.ID, counter.SlidingFamily); e != nil {
		p.refundEntry(now, min(h.At, e.Expiry()-e.Span()), req, h.Count, gen, e)
	}
}

// takeBackTokens refunds the tokens that are still missing because of the hits.
func (p *Partition) takeBackTokens(now bucket.Instant, req *LimitRequest, o origin, hits uint64, parts []part, sh *shares) (expired uint64) {
	count, span := req.Limit.Count, uint64(req.ID.Window().Micros())
	var buf [maxGenerations]*entry
	sum := sumOf(parts, buf[:0])
	began := sum.NotFullSince()
	if !o.isOldest() && o.at+o.slack < began || o.before != 0 && o.before < began {
		return hits // the bucket has been full since
	}
	back := sum.TakeFromLayers(now, o.at, count, hits, p.layersOf(req))
	expired = hits - back.Rounded(span)
	latest := orderForRefund(parts, back, count)
	total := counter.Tokens{}
	for _, x := range parts {
		total = total.Plus(x.e.MissingAtWrite(), span)
	}
	empties := back.Min(total) == total
	for _, x := range parts {
		if back == (counter.Tokens{}) {
			break
		}
		missing := x.e.MissingAtWrite()
		taken, before := back.Min(missing), back.Rounded(span)
		if x.gen == latest && taken == missing && !empties {
			taken = taken.Minus(counter.Tokens{Frac: 1}, span) // it has the latest summary, so it must stay
		}
		back = back.Minus(taken, span)
		sh.add(x.gen, -int64(before-back.Rounded(span)))
		if taken == missing {
			p.dropEntry(now, x.gen, x.e)
			continue
		}
		x.e.ReturnTokens(taken, count)
		p.afterRefund(x.e)
	}
	return expired
}

// orderForRefund sorts the parts of a token bucket, the last one written first, and returns its
// generation. They refill in sequence (counter.Sum), so only its tokens are sure to be missing.
// The preferred part stays first if it still lacked all the tokens at that last write.
func orderForRefund(parts []part, back counter.Tokens, count uint32) (latest *generation) {
	newestFirst := func(a, b part) int { return cmp.Compare(b.e.WrittenAt(), a.e.WrittenAt()) }
	last := slices.MinFunc(parts, newestFirst)
	if parts[0].e.MissingAt(last.e.WrittenAt(), count).Less(back) {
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
	x := slices.MinFunc(parts, func(a, b part) int { return cmp.Compare(a.e.Expiry(), b.e.Expiry()) })
	hadBegun := func(x part) bool {
		return x.e.Kind() == counter.Fixed && x.e.WindowStart() <= at+maxTransferSkew || x.e.Kind() == counter.Token && x.e.NotFullSince() <= at+maxTransferSkew
	}
	switch {
	case x.e.Family() == counter.SlidingFamily && now < at+x.e.Span():
		x.e.Spend(at, &req.Limit, req.Calendar, hits)
		x.e.ForgetSpacing() // as everything else in a merge
	case !slices.ContainsFunc(parts, hadBegun):
		return
	case x.e.Kind() == counter.Fixed:
		// A reset that is yet to be merged removes nothing from an entry that began after it.
		x = slices.MinFunc(parts, func(a, b part) int { return cmp.Compare(a.e.FixedStart(), b.e.FixedStart()) })
		x.e.AddFixed(hits)
	default:
		x = slices.MaxFunc(parts, func(a, b part) int { return cmp.Compare(a.e.WrittenAt(), b.e.WrittenAt()) })
		x.e.AddMissing(hits, req.Limit.Count)
	}
	p.recordChange(x.e)
	sh.add(x.gen, int64(hits))
}

// putBackFirst is putBack for a counter in which nothing counts.
func (p *Partition) putBackFirst(now, at bucket.Instant, req *LimitRequest, hits uint64, sh *shares) {
	fresh := counter.New(req.ID, counter.KindFor(&req.Limit))
	fresh.Spend(at, &req.Limit, req.Calendar, hits)
	if now >= fresh.Expiry() {
		return
	}
	e := p.own.find(req.ID, fresh.Family())
	if e == nil {
		e = p.insertSpare(req.ID, fresh.Kind())
	}
	if e == nil || e.Kind() == counter.Fixed && at < e.FixedEnd() && now < e.Expiry() {
		return // the window of the hits has ended
	}
	if e.IsChanged() {
		fresh.SetChanged()
	}
	*e = fresh
	p.recordChange(e)
	sh.add(&p.own, int64(hits))
}
