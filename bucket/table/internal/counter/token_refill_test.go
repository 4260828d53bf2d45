package counter

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

// The product of the tokens and the window needs up to 128 bits, and both additions to it can carry.
func TestRefillTimeAgreesWithExactArithmetic(t *testing.T) {
	check := func(whole, frac uint64, count uint32, span uint64) {
		t.Helper()
		exact := new(big.Int).Mul(new(big.Int).SetUint64(whole), new(big.Int).SetUint64(span))
		exact.Add(exact, new(big.Int).SetUint64(frac+uint64(count)-1))
		exact.Div(exact, big.NewInt(int64(count)))
		want := MaxExpiry
		if exact.Cmp(big.NewInt(int64(MaxExpiry))) < 0 {
			want = bucket.Instant(exact.Int64())
		}
		if got := RefillTime(whole, frac, count, span); got != want {
			t.Errorf("RefillTime(%d, %d, %d, %d) = %d, want %d", whole, frac, count, span, got, want)
		}
	}
	const whole, span = 1<<32 - 1, 1<<32 + 1 // their product is the largest uint64
	check(whole, 1, math.MaxUint32, span)
	check(whole, 0, math.MaxUint32, span)

	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		span := 1 + random.Uint64N(1<<random.IntN(46))
		check(random.Uint64N(1<<random.IntN(40)), random.Uint64N(span), 1+random.Uint32N(1<<random.IntN(32)), span)
	}
}
