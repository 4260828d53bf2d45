package counter

import (
	"math"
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

// A Layer has the missing tokens that were spent after those of the layer below.
type Layer struct {
	At bucket.Instant // none of them was spent later
	// Height is the tokens of this layer and of all below, as of the last spend.
	Height Tokens
}

// Layers are the layers of a bucket, lowest first. Both instants and heights increase. The top layer always
// exists and has the height AllMissing, because the bucket's entries say how many tokens that is.
type Layers []Layer

// AllMissing is more than any bucket lacks.
var AllMissing = Tokens{Whole: 1 << 62}

// MaxLayers bounds the layers of one bucket. Beyond it, thin ones are joined.
const MaxLayers = 256

// A refillRate is count tokens in span µs. span is also the denominator of Tokens.
type refillRate struct {
	count uint32
	span  uint64
}

// left returns how many of the tokens are still missing after some time.
func (r refillRate) left(tokens Tokens, elapsed bucket.Instant) Tokens {
	whole, frac := spentAfter(tokens.Whole, tokens.Frac, uint64(max(elapsed, 0)), r.count, r.span)
	return Tokens{Whole: whole, Frac: frac}
}

func (l Layers) lastSpend() bucket.Instant { return l[len(l)-1].At }

// Spend returns the layers after a spend that found so many tokens missing.
func (l Layers) Spend(at bucket.Instant, missing Tokens) Layers {
	at = max(at, l.lastSpend()) // a lease counts as spent at its end, and the clock may jump backward
	top := len(l) - 1
	for top > 0 && !l[top-1].Height.Less(missing) {
		top-- // it is refilled
	}
	if missing == (Tokens{}) || l[top].At == at {
		return append(l[:top], Layer{At: at, Height: AllMissing})
	}
	l[top].Height = missing
	return append(l[:top+1], Layer{At: at, Height: AllMissing})
}

// indexFrom returns the index of the first layer that may have tokens of this instant, or len(l).
func (l Layers) indexFrom(at bucket.Instant) int {
	return sort.Search(len(l), func(i int) bool { return l[i].At >= at })
}

// reach returns the height up to which a refund may take tokens. Its hits were spent at `at` or later.
//
// If a layer has that instant, the hits lie in it. Otherwise they share a layer with later spends. They then
// reach into it by what cannot have been refilled until those: 100 tokens that were spent 2 s before the last
// ones of their layer, at 10 tokens a second, still are its lowest 80.
func (l Layers) reach(at bucket.Instant, hits Tokens, rate refillRate) Tokens {
	first := l.indexFrom(at)
	var below Tokens
	if first > 0 {
		below = l[first-1].Height
	}
	reach := below
	for _, above := range l[first:] {
		unrefilled := below.Plus(rate.left(hits, above.At-at), rate.span)
		if !above.Height.Less(unrefilled) {
			return reach.max(unrefilled)
		}
		reach = above.Height
	}
	return reach
}

// remove returns the layers without the tokens just below a height. Those above sink.
func (l Layers) remove(tokens, height Tokens, span uint64) Layers {
	until := len(l) - 1
	for until > 0 && height.Less(l[until-1].Height) {
		until--
		l[until].Height = l[until].Height.Minus(tokens, span)
	}
	// The layers in l[from:until] end among the removed tokens. Only the lowest can keep some.
	floor := height.Minus(tokens, span)
	from := until
	for from > 0 && floor.Less(l[from-1].Height) {
		from--
	}
	if from < until && l[:from].height().Less(floor) {
		l[from].Height = floor
		from++
	}
	return slices.Delete(l, from, until)
}

// height returns that of the last layer, while layers are being collected.
func (l Layers) height() Tokens {
	if len(l) == 0 {
		return Tokens{}
	}
	return l[len(l)-1].Height
}

// Coarsen joins neighbors, so that about half of at least eight layers remain. No joined layer is more than four
// times as thick as the average was.
func (l Layers) Coarsen(span uint64) Layers {
	top := len(l) - 1
	total := l[top-1].Height
	var thickest Tokens
	thickest.Whole, thickest.Frac = portion(total.Whole, total.Frac, 4, bucket.Instant(len(l)), span)
	kept := l[:0]
	for i, x := range l[:top] {
		if joined := l[i+1].Height.Minus(kept.height(), span); thickest.Less(joined) {
			kept = append(kept, x)
		}
	}
	return append(kept, l[top])
}

// with returns the layers after learning that so many of the missing tokens were spent by an instant.
func (l Layers) with(known Layer) Layers {
	from := l.indexFrom(known.At)
	until := l.indexFrom(known.At + 1)
	if !l[:until].height().Less(known.Height) {
		return l
	}
	for !known.Height.Less(l[until].Height) {
		until++
	}
	return slices.Replace(l, from, until, known)
}

// CanAppend reports whether an imported layer is valid on top of these, in a bucket with this window.
func (l Layers) CanAppend(next Layer, w bucket.Window) bool {
	if len(l) == MaxLayers || next.Height.Frac >= uint64(w.Micros()) {
		return false
	}
	isLater := len(l) == 0 || l.lastSpend() < next.At
	return isLater && l.height().Less(next.Height)
}

// RecoverLayers returns the layers that a bucket has at least: those of a bucket that saw only these spends,
// oldest first. So many holders may have refilled them at the same time. s must not be empty.
func (s Sum) RecoverLayers(spends []TimedHits, holders uint64) Layers {
	rate := refillRate{span: uint64(s[0].Span())}
	for _, e := range s { // an entry that lacks almost nothing understates it
		rate.count = max(rate.count, e.ImpliedLimit().Count)
	}
	summary := s.Summary(rate.count, new([2]Layer))
	rate.count = uint32(min(uint64(rate.count)*holders, math.MaxUint32))

	layers := Layers{{Height: AllMissing}}
	var missing Tokens
	for _, spend := range append(slices.Clip(spends), TimedHits{At: summary.lastSpend()}) {
		if len(layers) >= MaxLayers-1 {
			layers = layers.Coarsen(rate.span)
		}
		missing = rate.left(missing, spend.At-layers.lastSpend())
		layers = layers.Spend(spend.At, missing)
		missing.Whole += spend.Count
	}
	if len(summary) > 1 {
		layers = layers.with(summary[0])
	}
	return layers
}
