//go:build e2e

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/wire"
)

// spends sends a check of 1000/1h for an address, by the policy, and returns the answer.
func spends(t *testing.T, n *proc.Node, ip string, hits int64) wire.Decision {
	t.Helper()
	return kit.Decide(t, n, wire.Check{Attributes: map[string]string{"ip": ip}, Hits: &hits, Render: true})
}

// 300 single hits at a node that does not hold the key, then the other 700 at the one that does.
// Some of the 700 are on loan: the caller is told to come back in a moment, not in an hour, and who
// does so is allowed.
func TestARealDenialBesideALoan(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "p.yaml", "name: p\nrules: { all: { key: [ip], limits: 1000/1h } }\n"))
	denied := 0
	for try := 0; try < 60 && denied < 3; try++ {
		ip := fmt.Sprintf("192.0.2.%d", try)
		holder, other := c.Nodes[0], c.Nodes[1]
		if !kit.Explain(t, holder, "key=ip="+ip).Here {
			holder, other = other, holder
		}
		for range 300 {
			spends(t, other, ip, 1)
		}
		a := spends(t, holder, ip, 700)
		if a.Allowed {
			continue // this machine was so slow that the loan is back
		}
		denied++
		for asked := 1; !a.Allowed; asked++ {
			if a.RetryMS > 1000 || a.Headers["Retry-After"] != "1" || asked > 10 {
				time.Sleep(time.Second)
				if e := kit.Explain(t, holder, "key=ip="+ip); len(e.Limits) == 1 && e.Limits[0].Spent > 300 {
					t.Logf("a node stood still, and %d hits count of 300: the wait is true", e.Limits[0].Spent)
					break
				}
				t.Fatalf("%s, asked %d times: %+v", ip, asked, a)
			}
			time.Sleep(time.Duration(a.RetryMS) * time.Millisecond)
			a = spends(t, holder, ip, 700)
		}
	}
	if denied == 0 {
		t.Error("nothing was on loan in 60 tries")
	}
}
