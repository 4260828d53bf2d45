//go:build e2e

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// Before each restart, every key reserves tokens for two jobs. One is settled after the restart, and the other
// at the very end. With one node the reservations pass through snapshots, and with two through handoffs.
func TestOpenReservationsSurviveAnUpgradeAndARollback(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	for _, nodes := range []int{1, 2} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			c := kit.StartCluster(t, nodes, "--data", t.TempDir(), "--leave-timeout", "10s")
			jobs := tokenJobs{t: t, node: c.Nodes[0], began: time.Now()}
			restarts := 0
			for _, binary := range []string{released, kit.Binary, released, kit.Binary} {
				for _, n := range c.Nodes {
					jobs.reserve(fmt.Sprint("long-", restarts))
					jobs.reserve(fmt.Sprint("short-", restarts))
					restartAs(t, c, n, binary)
					jobs.settle(fmt.Sprint("short-", restarts))
					restarts++
				}
			}
			for i := range restarts {
				jobs.settle(fmt.Sprint("long-", i))
			}
		})
	}
}

// tokenJobs runs the same jobs on several token buckets, which refill a token a second.
type tokenJobs struct {
	t     *testing.T
	node  *proc.Node
	began time.Time
	spent int64 // the open reservations and the final costs
}

const tokensReserved, tokensUsed = 400_000, 100_000

func (j *tokenJobs) reserve(id string) {
	j.spent += tokensReserved
	j.send(wire.Check{ID: id, Reserve: true, Hits: new(int64(tokensReserved))})
}

func (j *tokenJobs) settle(id string) {
	j.spent -= tokensReserved - tokensUsed
	j.send(wire.Check{ID: id, Settle: true, Hits: new(int64(tokensUsed))})
}

func (j *tokenJobs) send(check wire.Check) {
	check.Limits = []string{"60/1m token_bucket burst=10000000"}
	for key := range 8 {
		check.Key = fmt.Sprint("key-", key)
		d := kit.Decide(j.t, j.node, check)
		missing := int64(d.Limit - d.Remaining)
		refill := int64(time.Since(j.began)/time.Second) + 1
		if missing < j.spent-refill || missing > j.spent+refill {
			j.t.Fatalf("%s lacks %d tokens after a check of job %s, want %d ± %d; got %+v", check.Key, missing, check.ID, j.spent, refill, d)
		}
	}
}
