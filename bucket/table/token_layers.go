package table

import (
	"slices"
	"sort"

	"github.com/stint-limiter/stint/bucket"
)

// A refund must leave a token bucket as if its hits had never been spent. That can be less than the hits:
// without them the bucket may have been full for a while, and a full bucket gains nothing.
//
// So the missing tokens are seen as layers. Each spend adds a layer on top, and the refill wears the layers
// off from the top. What lies above a spend would then be missing even without it. A refund takes its tokens
// from its own layer and those below, and never from above. For example, at 10 tokens a second:
//
//	                              layers, lowest first   missing
//	0 s   job a reserves 100      100                    100
//	2 s   job b reserves 100      80, 100                180
//	3 s   a check spends 50       80, 90, 50             220
//	3 s   job b settles at 0      70, 50                 120   it returns 100: its own 90, and 10 from below
//	3 s   job a settles at 0      50                     50    it returns 70, and only the check is left
//
// It is always safe to take tokens for later than they were, because refunds then return less. So a layer may
// be joined with the one above it, and tokens of unknown age belong on top.

// A layer has the missing tokens that were spent after those of the layer below.
type layer struct {
	at bucket.Instant // none of them was spent later
	// height is the tokens of this layer and of all below, as of the last spend.
	height tokenAmount
}

// tokenLayers are the layers of a bucket, lowest first. Both instants and heights increase. The top layer always
// exists and has the height allMissing, because the bucket's entries say how many tokens that is.
type tokenLayers []layer

// allMissing is more than any bucket lacks.
var allMissing = tokenAmount{whole: 1 << 62}

// maxLayers bounds the layers of one bucket. Beyond it, thin ones are joined.
const maxLayers = 256

// A refillRate is count tokens in span µs. span is also the denominator of a tokenAmount.
type refillRate struct {
	count uint32
	span  uint64
}

func (req *LimitRequest) refillRate() refillRate {
	return refillRate{req.Limit.Count, uint64(req.ID.Window().Micros())}
}

// left returns how many of the tokens are still missing after some time.
func (r refillRate) left(tokens tokenAmount, elapsed bucket.Instant) tokenAmount {
	whole, frac := spentAfter(tokens.whole, tokens.frac, uint64(max(elapsed, 0)), r.count, r.span)
	return tokenAmount{whole, frac}
}

func (l tokenLayers) lastSpend() bucket.Instant { return l[len(l)-1].at }

// spend returns the layers after a spend that found so many tokens missing.
func (l tokenLayers) spend(at bucket.Instant, missing tokenAmount) tokenLayers {
	at = max(at, l.lastSpend()) // a lease counts as spent at its end, and the clock may jump backward
	top := len(l) - 1
	for top > 0 && !l[top-1].height.less(missing) {
		top-- // it is refilled
	}
	if missing == (tokenAmount{}) || l[top].at == at {
		return append(l[:top], layer{at, allMissing})
	}
	l[top].height = missing
	return append(l[:top+1], layer{at, allMissing})
}

// indexFrom returns the index of the first layer that may have tokens of this instant, or len(l).
func (l tokenLayers) indexFrom(at bucket.Instant) int {
	return sort.Search(len(l), func(i int) bool { return l[i].at >= at })
}

// reach returns the height up to which a refund may take tokens. Its hits were spent at `at` or later.
//
// If a layer has that instant, the hits lie in it. Otherwise they share a layer with later spends. They then
// reach into it by what cannot have been refilled until those: 100 tokens that were spent 2 s before the last
// ones of their layer, at 10 tokens a second, still are its lowest 80.
func (l tokenLayers) reach(at bucket.Instant, hits tokenAmount, rate refillRate) tokenAmount {
	first := l.indexFrom(at)
	var below tokenAmount
	if first > 0 {
		below = l[first-1].height
	}
	reach := below
	for _, above := range l[first:] {
		unrefilled := below.plus(rate.left(hits, above.at-at), rate.span)
		if !above.height.less(unrefilled) {
			return reach.max(unrefilled)
		}
		reach = above.height
	}
	return reach
}

// remove returns the layers without the tokens just below a height. Those above sink.
func (l tokenLayers) remove(tokens, height tokenAmount, span uint64) tokenLayers {
	until := len(l) - 1
	for until > 0 && height.less(l[until-1].height) {
		until--
		l[until].height = l[until].height.minus(tokens, span)
	}
	// The layers in l[from:until] end among the removed tokens. Only the lowest can keep some.
	floor := height.minus(tokens, span)
	from := until
	for from > 0 && floor.less(l[from-1].height) {
		from--
	}
	if from < until && l[:from].height().less(floor) {
		l[from].height = floor
		from++
	}
	return slices.Delete(l, from, until)
}

// height returns that of the last layer, while layers are being collected.
func (l tokenLayers) height() tokenAmount {
	if len(l) == 0 {
		return tokenAmount{}
	}
	return l[len(l)-1].height
}

// coarsen joins neighbors, so that about half of at least eight layers remain. No joined layer is more than four
// times as thick as the average was.
func (l tokenLayers) coarsen(span uint64) tokenLayers {
	top := len(l) - 1
	total := l[top-1].height
	var thickest tokenAmount
	thickest.whole, thickest.frac = portion(total.whole, total.frac, 4, bucket.Instant(len(l)), span)
	kept := l[:0]
	for i, x := range l[:top] {
		if joined := l[i+1].height.minus(kept.height(), span); thickest.less(joined) {
			kept = append(kept, x)
		}
	}
	return append(kept, l[top])
}

// with returns the layers after learning that so many of the missing tokens were spent by an instant.
func (l tokenLayers) with(known layer) tokenLayers {
	from := l.indexFrom(known.at)
	until := l.indexFrom(known.at + 1)
	if !l[:until].height().less(known.height) {
		return l
	}
	for !known.height.less(l[until].height) {
		until++
	}
	return slices.Replace(l, from, until, known)
}
