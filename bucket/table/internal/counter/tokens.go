package counter

import (
	"math/bits"

	"github.com/stint-limiter/stint/bucket"
)

// Tokens is a number of tokens with a fraction. The denominator of that, called span, is the bucket's window in µs.
type Tokens struct{ Whole, Frac uint64 }

// Rounded returns the nearest whole number.
func (t Tokens) Rounded(span uint64) uint64 { return t.Whole + 2*t.Frac/span }

// Less reports whether t is fewer tokens than o.
func (t Tokens) Less(o Tokens) bool {
	if t.Whole == o.Whole {
		return t.Frac < o.Frac
	}
	return t.Whole < o.Whole
}

// Min returns the smaller of the two.
func (t Tokens) Min(o Tokens) Tokens {
	if t.Less(o) {
		return t
	}
	return o
}

func (t Tokens) max(o Tokens) Tokens {
	if t.Less(o) {
		return o
	}
	return t
}

// Plus adds o.
func (t Tokens) Plus(o Tokens, span uint64) Tokens {
	frac := t.Frac + o.Frac
	if frac >= span {
		return Tokens{Whole: t.Whole + o.Whole + 1, Frac: frac - span}
	}
	return Tokens{Whole: t.Whole + o.Whole, Frac: frac}
}

// Minus subtracts o, which is at most t.
func (t Tokens) Minus(o Tokens, span uint64) Tokens {
	if o.Frac > t.Frac {
		t.Whole, t.Frac = t.Whole-1, t.Frac+span
	}
	return Tokens{Whole: t.Whole - o.Whole, Frac: t.Frac - o.Frac}
}

// portion returns a/b of the tokens, rounded up. a is at most b.
func portion(whole, frac uint64, a, b bucket.Instant, span uint64) (uint64, uint64) {
	if a <= 0 {
		return 0, 0
	}
	x, y := uint64(a), uint64(b)
	hi, lo := bits.Mul64(whole, x)
	whole, rest := bits.Div64(hi, lo, y)
	hi, lo = bits.Mul64(rest, span)
	hi2, lo2 := bits.Mul64(frac, x)
	lo, c := bits.Add64(lo, lo2, 0)
	lo, c2 := bits.Add64(lo, y-1, 0)
	frac, _ = bits.Div64(hi+hi2+c+c2, lo, y)
	if frac >= span {
		whole, frac = whole+1, frac-span
	}
	return whole, frac
}
