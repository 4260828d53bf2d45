package counter

import "github.com/stint-limiter/stint/bucket"

// Every refund to a token bucket takes its tokens from the bucket's layers (token_layers.go). Those are either
// a history that the caller keeps, or else the summary in the entries (token_summary.go).

// RefundTokens is Refund for a token bucket that is only this entry. history may be nil.
func (e *Entry) RefundTokens(now, at bucket.Instant, count uint32, hits uint64, history *Layers) bool {
	if hasBeenFull := now >= e.Expiry() || (isKnown(at) && at < e.NotFullSince()); hasBeenFull {
		return true // they were refilled
	}
	back := Sum{e}.TakeFromLayers(now, at, count, hits, history)
	if !back.Less(e.MissingAt(now, count)) {
		return false
	}
	e.ReturnTokens(back, count)
	return true
}

// TakeFromLayers returns how many tokens a refund gets, and removes them from the bucket's layers. The caller
// returns them to the entries, which may lack fewer by now. Hits of UnknownTime count as the latest ones.
// history may be nil, but s must not be empty.
func (s Sum) TakeFromLayers(now, at bucket.Instant, count uint32, hits uint64, history *Layers) Tokens {
	if !isKnown(at) {
		at = now
		for _, e := range s {
			at = max(at, e.refillStart(count))
		}
	}
	back := Tokens{Whole: hits}
	if history != nil {
		rate := refillRate{count, uint64(s[0].Span())}
		reach := history.reach(at, back, rate)
		back = back.Min(reach)
		*history = history.remove(back, reach, rate.span)
	} else {
		back = s.RefundableBySummary(at, count, hits)
	}
	for _, e := range s {
		e.lowerSummary(back, count)
	}
	return back
}

// RefundableBySummary returns how many tokens a refund would get from a bucket without a history.
func (s Sum) RefundableBySummary(at bucket.Instant, count uint32, hits uint64) Tokens {
	all := Tokens{Whole: hits}
	back := all
	for i, e := range s {
		var buf [2]Layer
		back = back.Min(s[i:i+1].Summary(count, &buf).reach(at, all, refillRate{count, uint64(e.Span())}))
	}
	return back
}

// ReturnTokens subtracts tokens from MissingAtWrite, which must be more. It keeps the time of the write, from
// which the refill is computed.
func (e *Entry) ReturnTokens(back Tokens, count uint32) {
	missing := e.MissingAtWrite().Minus(back, uint64(e.Span()))
	e.tokenWrite(e.refillStart(count), missing.Whole, missing.Frac, count)
}
