package enforce

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// An override replaces rate limits only. The policy's concurrency limits and time zone stay.
func TestOverridesKeepConcurrencyLimitsAndTheTimeZone(t *testing.T) {
	limits := func(texts ...string) (list []transport.Limit) {
		for _, text := range texts {
			l, err := bucket.Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, transport.NewLimit("api", "exports", l))
		}
		return list
	}
	to := limits("1000/1m", "9/day fixed_window")
	c := transport.Check{Limits: limits("2 concurrent max=5m", "5/1m", "50/1d")}
	for i := range c.Limits {
		c.Limits[i].PolicyZone, _ = bucket.ParseTimeZone("Asia/Shanghai")
	}
	applyOverrides(&c, &overrides.Match{Overrides: []overrides.Limits{{Record: &overrides.Record{Kind: overrides.Override}, Limits: []bucket.Limit{to[0].Limit, to[1].Limit}}}}, nil, false, time.Now())
	if len(c.Limits) != 3 || c.Limits[0].Text != "2 concurrent max=5m" || c.Limits[1].Text != "1000/1m" || c.Limits[2].Text != "9/1d fixed_window time_zone=Asia/Shanghai" {
		t.Errorf("limits = %+v; want the concurrency limit, then the override's two limits in the policy's time zone", c.Limits)
	}
}
