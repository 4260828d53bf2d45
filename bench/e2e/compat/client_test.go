//go:build e2e

package compat

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
)

// releaseWithoutFairShare is 0.3.0.
const releaseWithoutFairShare = "cdada140"

func TestAClientFallsBackToThePlainLimitAtAnOlderRelease(t *testing.T) {
	t.Parallel()
	n := startClusterOf(t, binaryOf(t, releaseWithoutFairShare)).Nodes[0]
	c, err := client.New(client.Config{Addrs: []string{n.Checks()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	limit := transport.NewLimit("api", "quota", bucket.Limit{Count: 3, Window: 60_000})
	check := transport.Check{Key: []byte("everyone"), Hits: 1, Limits: []transport.Limit{limit}, Tenant: &transport.Tenant{Name: []byte("acme")}}
	for i := range 5 {
		r := transport.Request{Checks: []transport.Check{check}, Deadline: time.Now().Add(transport.MaxTimeout)}
		c.Check(&r)
		if d := r.Decisions[0]; d.Allowed != (i < 3) || d.Via == transport.ViaUnavailable {
			t.Errorf("check %d = %+v, want it decided by the node, and only the first three allowed", i+1, d)
		}
	}
}

func startClusterOf(t *testing.T, binary string) *proc.Cluster {
	t.Helper()
	c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{Binary: binary, Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	return c
}
