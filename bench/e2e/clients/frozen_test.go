//go:build e2e

package clients

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A node freezes, and the clients time out before its keys have failed over. So the other nodes cannot decide those
// keys, and the frozen one later finds calls in its sockets that were resent.
func TestAFrozenNodeAddsNothingToTheUsage(t *testing.T) {
	t.Parallel()
	const users = 9 // of each limiter; a new client picks its node at random
	p := newLimiterProject(t)
	limiters := slices.Concat(
		p.startGo("client", "attributes", "limits"),
		p.start("Node.js", "node limited.mjs", "attributes", "limits", "policy"),
		p.start("Python", "venv/bin/python3 limited.py", "asyncio", "limits", "ASGI"),
	)
	policy := "name: api\nattributes: { user: { application: true } }\nrules: { all: { key: [user], limits: 5/1h } }\n"
	cluster := startPatientCluster(t, "--policy", kit.TempFile(t, "api.yaml", policy))
	var visits []*visit
	for _, l := range slices.Repeat(limiters, users) {
		name := rand.Text()
		url := fmt.Sprintf("stint://%s@%s?timeout=12", name, strings.Join(cluster.Checks(), ","))
		visits = append(visits, &visit{t: t, limiter: l, name: name, url: url})
	}
	send := func(v *visit) {
		if v.limiter.status(t, v.url, v.name, "") == http.StatusOK {
			v.allowed.Add(1)
		}
	}
	for _, v := range visits {
		v.send(0, "") // it connects, but does not learn the holder of its key
		v.allowed.Store(0)
	}

	cluster.Nodes[0].Pause()
	var running sync.WaitGroup
	for _, v := range visits {
		running.Go(func() { send(v) })
	}
	running.Wait()
	cluster.Nodes[0].Resume()
	kit.BecomesReady(t, cluster.Nodes[0])
	for _, v := range visits {
		send(v)
	}

	kit.Within(t, time.Minute, func() (err error) { // until the thawed node reaches its peers
		billed := allowedByCaller(t, cluster.Nodes[0])
		for _, v := range visits {
			// The applications fail closed, so they may refuse a request that a node's failure mode has allowed.
			if got, served := billed[v.name], v.allowed.Load(); got < served || got > 2 {
				err = errors.Join(err, fmt.Errorf("%s: the usage has %d requests of a user that has sent 2, of which %d were served", v.limiter, got, served))
			}
		}
		return err
	})
}

// allowedByCaller returns the allowed requests by the value of their key.
func allowedByCaller(t *testing.T, n *proc.Node) map[string]int64 {
	var report struct {
		Periods []struct {
			Entries []struct {
				Key     string
				Allowed int64
			}
		}
	}
	out, _ := kit.Stint(t, "usage", "--admin", n.Admin(), "--since", "1h", "--json")
	if err := json.NewDecoder(strings.NewReader(out)).Decode(&report); err != nil {
		t.Fatalf("stint usage printed %.500s", out)
	}
	allowed := map[string]int64{}
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			allowed[row.Key[strings.Index(row.Key, "=")+1:]] += row.Allowed
		}
	}
	return allowed
}
