package hold

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// Check accepts each inequality at its limit, and names it one nanosecond beyond.
func TestCheckNamesWhatIsBroken(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		what   string
		field  func(*Timers) *time.Duration
		edge   time.Duration // the last good value of the field, at patience 1
		beyond time.Duration
	}{
		{"Tick is positive", func(t *Timers) *time.Duration { return &t.Tick }, 1, -1},
		{"2 × Tick ≤ MaxTickAge", func(t *Timers) *time.Duration { return &t.MaxTickAge }, 40 * ms, -1},
		{"Heartbeat + round trip ≤ RoundTimeout", func(t *Timers) *time.Duration { return &t.Heartbeat }, 115 * ms, 1},
		{"MaxTickAge + round trip ≤ ProbeTimeout", func(t *Timers) *time.Duration { return &t.ProbeTimeout }, 95 * ms, -1},
		{"ProbeTimeout + 2 round trips ≤ RoundTimeout", func(t *Timers) *time.Duration { return &t.ProbeTimeout }, 100 * ms, 1},
		{"RoundTimeout ≤ MaxClaimAge", func(t *Timers) *time.Duration { return &t.MaxClaimAge }, 130 * ms, -1},
		{"MaxClaimAge + MaxTickAge + round trip ≤ PromiseTime", func(t *Timers) *time.Duration { return &t.PromiseTime }, 295 * ms, -1},
		{"RoundTimeout ≤ HandoffTimeout", func(t *Timers) *time.Duration { return &t.HandoffTimeout }, 130 * ms, -1},
		{"RoundTimeout + ClaimRetry ≤ TrustHolder", func(t *Timers) *time.Duration { return &t.TrustHolder }, 190 * ms, -1},
		{"CheckTimeout + Tick ≤ LeaseReturnTime", func(t *Timers) *time.Duration { return &t.LeaseReturnTime }, 120 * ms, -1},
		{"CheckTimeout + RoundTimeout ≤ 2.5 × CheckTimeout", func(t *Timers) *time.Duration { return &t.CheckTimeout }, 86_666_667, -1},
	} {
		timers := Patience(1)
		*c.field(&timers) = c.edge
		if err := timers.Check(); err != nil {
			t.Errorf("%s, at its limit: Check() = %v, want nil", c.what, err)
		}
		*c.field(&timers) += c.beyond
		if err := timers.Check(); err == nil || !strings.Contains(err.Error(), `"`+c.what) {
			t.Errorf("%s, beyond its limit: Check() = %v, want an error that names it", c.what, err)
		}
	}
}

// All factors that --patience accepts, 0.5 to 100, keep the inequalities. Rounding must not break
// the tight ones.
func TestPatienceKeepsTheInequalities(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 20_000 {
		f := 0.5 + float64(i)/20_000*99.5
		for _, f := range []float64{f, 0.5 + r.Float64()*3, 100} {
			if err := Patience(f).Check(); err != nil {
				t.Fatalf("patience %v: %v", f, err)
			}
		}
	}
	for scale := range MaxScale + 1 {
		if err := Patience(1).Scaled(scale).Check(); err != nil {
			t.Errorf("scale %d: %v", scale, err)
		}
	}
	if t1, t3 := Patience(1), Patience(3); t3.CheckTimeout != 3*t1.CheckTimeout || t3.AnnounceEvery != 3*t1.AnnounceEvery {
		t.Errorf("%+v is not three times %+v", t3, t1)
	}
}
