//go:build e2e

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/ticket"
	"github.com/stint-limiter/stint/transport/wire"
)

// A holder of 0.5.0 frees slots for a newer node. Its own admin port does not, and the command says so.
func TestFreeingSlotsBesideAnOlderRelease(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, "add7aed7")
	c := kit.StartCluster(t, 2)
	current, old := c.Nodes[0], c.Nodes[1]
	old.Binary = released
	if err := errors.Join(old.Stop(proc.StartTimeout), c.Restart(old)); err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, old)

	var key string
	tried := 0
	kit.WaitFor(t, "a key that the released node holds", func() bool {
		tried++
		key = fmt.Sprint("customer-", tried)
		return kit.Explain(t, current, "key="+key).Holder == old.Name
	})
	const limit = "1 concurrent max=1h"
	reserve := func(id string, want bool) {
		t.Helper()
		if d := kit.Decide(t, current, wire.Check{Key: key, Limits: []string{limit}, ID: id, Reserve: true}); d.Allowed != want {
			t.Errorf("the job %s got %+v, want allowed=%t", id, d, want)
		}
	}
	reserve("first", true)
	kit.Expect(t, kit.ExitOK, "some may stay taken", "reset", key, "--limit", limit, "--admin", old.Admin())
	kit.Expect(t, kit.ExitUse, "nothing was reset", "reset", key, "--limit", limit, "--slots", "--admin", old.Admin())
	kit.Expect(t, kit.ExitOK, "1 concurrency slot stays taken", "reset", key, "--limit", limit, "--admin", current.Admin())
	reserve("second", false)
	kit.Expect(t, kit.ExitOK, "freed 1 concurrency slot\n", "reset", key, "--limit", limit, "--slots", "--admin", current.Admin())
	reserve("third", true)
}

// Slots with a short term are taken at holders of both releases, and all survive a rollback.
func TestSlotsOfRequestsSurviveARollback(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, "add7aed7")
	policy := "name: api\nattributes: { user: { query: user } }\nrules: { slots: { key: [user], limits: 1 concurrent max=1h } }\n"
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "api.yaml", policy), "--leave-timeout", "3s")
	rollBack := func(n *proc.Node) {
		t.Helper()
		n.Binary = released
		if err := errors.Join(n.Stop(proc.StartTimeout), c.Restart(n)); err != nil {
			t.Fatal(err)
		}
		kit.BecomesReady(t, n)
	}
	current := c.Nodes[0]
	rollBack(c.Nodes[1])
	var users []int // one for each holder
	tried := 0
	for _, n := range c.Nodes {
		kit.WaitFor(t, "a key that "+n.Name+" holds", func() bool {
			tried++
			return kit.Explain(t, current, fmt.Sprint("key=user=", tried)).Holder == n.Name
		})
		users = append(users, tried)
	}
	begin := func(when string, want bool) {
		t.Helper()
		for i, user := range users {
			body := fmt.Sprintf(`{"requests":[{"method":"GET","path":"/?user=%d"}]}`, user)
			response, err := http.Post("http://"+current.Checks()+ticket.BeginPath, "application/json", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			var got struct{ Verdicts []ticket.Verdict }
			err = errors.Join(json.NewDecoder(response.Body).Decode(&got), response.Body.Close())
			if err != nil || len(got.Verdicts) != 1 || got.Verdicts[0].Allowed != want {
				t.Fatalf("%s, a request for a key of node %d got %+v and error %v, want allowed=%t", when, i, got, err, want)
			}
		}
	}
	begin("at first", true)
	begin("while a request runs", false)
	rollBack(current)
	begin("after the rollback", false)
}
