package table

import (
	"testing"
	"time"
)

func TestAnotherRegionDoesNotTakeBackTheAttemptsAfterALockout(t *testing.T) {
	for _, limit := range []string{"5/1d", "5/1d fixed_window", "5/1d token_bucket"} {
		all := newTestRegions(t, 2, limit+" lockout=15m+reset")
		here, other := all[0], all[1]
		here.do(regionNoon, Job{}, 5)
		other.charge(regionNoon, regionNoon, 5)
		if here.do(regionNoon, Job{}, 1).Allowed {
			t.Fatalf("%s: the sixth attempt is allowed", limit)
		}
		other.sendTotals(regionNoon.Add(10*time.Minute), here, nil)
		if out := here.do(regionNoon.Add(16*time.Minute), Job{}, 5); !out.Allowed {
			t.Errorf("%s: five attempts after the lockout are denied: %+v", limit, out)
		}
	}
}
