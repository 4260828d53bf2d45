package counter

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

func TestALeaseEndsWithinItsSlotOrWindow(t *testing.T) {
	for text, want := range map[string]bucket.Instant{
		"100000/9s":                second * 3 / 4, // its slots last a second
		"2000/1m fixed_window":     minute - second/4,
		"2000/1m first_hit_window": minute,
	} {
		m, now := newMeter(t, text), noon+second/4
		if m.HasSlots() {
			start, _ := m.SlotAround(noon)
			now = start + second/4
		}
		for _, state := range []string{"unused", "used"} {
			if got := m.LongestLease(now, &m.limit, 0); got != want-1 {
				t.Errorf("%s, %s: LongestLease() = %d, want %d", text, state, got, want-1)
			}
			m.spend(now, 1)
		}
		if got := m.LongestLease(now-2*minute, &m.limit, 0); got != 0 {
			t.Errorf("%s: LongestLease() after the clock jumped back = %d, want 0", text, got)
		}
	}
}

func TestExactTimestampsGrantNoLease(t *testing.T) {
	m := newMeter(t, "10/1m")
	m.spend(noon, 1)
	m.limit.Count = 2000
	if got := m.LongestLease(noon, &m.limit, 0); got != 0 {
		t.Errorf("LongestLease() = %d, want 0", got)
	}
}

func TestLeasedTokensAreStillMissingWhenTheLeaseEnds(t *testing.T) {
	m, end := newMeter(t, "1000/1s token_bucket"), TokenLeaseEnd(noon+second/20)
	m.LeaseTokens(noon, end, &m.limit, 100)
	m.wantUsed(t, noon, 100+RefillDuring(end-noon, &m.limit))
	m.wantUsed(t, end, 100)
	if got := m.Used(end, 1_000_000); got < 100 {
		t.Errorf("Used() under a raised COUNT = %d, want at least the 100 leased tokens", got)
	}
}
