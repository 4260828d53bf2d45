//go:build e2e && long

package main

import (
	"testing"
)

// envoyproxy/ratelimit counts correctly under the harness. The first run builds it, which takes
// minutes.
func TestRatelimitCounts(t *testing.T) {
	l := newTestbed(t)
	redis := started(t, l, "redis")
	defer redis.target.Close()
	l.servers = append(l.servers, redis)
	s := started(t, l, "ratelimit")
	defer s.target.Close()
	for _, batch := range []int{1, 30} {
		v := exceedLimits(t, s.target, batch)
		if !v.Exact() || v.Failed != 0 || v.Admitted != 400 {
			t.Errorf("batches of %d: %+v, want 4 keys of 100", batch, v)
		}
	}
}
