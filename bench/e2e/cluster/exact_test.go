//go:build e2e

package cluster

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Sixty keys under 25/1h are checked at all three nodes at once, over JSON and MessagePack, singly
// and in batches. Exactly 25 hits are admitted for each key, in each of 20 runs.
func TestExactlyTheLimitFromAllNodes(t *testing.T) {
	const (
		runs, nodes, keysPerRun, limit = 20, 3, 60, 25
		callers                        = 4 // per node and format
	)
	c := kit.StartCluster(t, nodes)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: 30 * time.Second}
	defer client.CloseIdleConnections()
	for run := range runs {
		keys := make([]string, keysPerRun)
		for i := range keys {
			keys[i] = fmt.Sprintf("run%d:key%d", run, i)
		}
		admitted := make([]atomic.Int64, keysPerRun)
		var failed atomic.Int64
		var wg sync.WaitGroup
		for _, addr := range c.Checks() {
			for caller := range 2 * callers {
				a := &kit.Checker{Addr: addr, Msgpack: caller%2 == 1, Client: client}
				wg.Add(1)
				go func() {
					defer wg.Done()
					// Together the callers exceed the limit, in batches of all keys or of a few.
					for round := range limit / 4 {
						size := keysPerRun
						if (round+caller)%3 == 0 {
							size = 7
						}
						for at := 0; at < keysPerRun; at += size {
							end := min(at+size, keysPerRun)
							got, err := a.Check(keys[at:end], fmt.Sprintf("%d/1h", limit))
							if err != nil {
								t.Error(err)
								return
							}
							for i, d := range got.Decisions {
								if d.Via == "unavailable" {
									failed.Add(1)
								} else if d.Allowed {
									admitted[at+i].Add(1)
								}
							}
						}
					}
				}()
			}
		}
		wg.Wait()
		if n := failed.Load(); n > 0 {
			t.Errorf("run %d: %d checks were undecided, want none", run, n)
		}
		for i := range admitted {
			if got := admitted[i].Load(); got != limit {
				t.Errorf("run %d: %s: %d admitted, want %d", run, keys[i], got, limit)
			}
		}
	}
}

// The same with single checks: each request has one key.
func TestExactlyTheLimitOneCheckPerRequest(t *testing.T) {
	const nodes, keys, limit = 3, 10, 25
	c := kit.StartCluster(t, nodes)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: 30 * time.Second}
	defer client.CloseIdleConnections()
	admitted := make([]atomic.Int64, keys)
	var wg sync.WaitGroup
	for n, addr := range c.Checks() {
		for caller := range 4 {
			a := &kit.Checker{Addr: addr, Msgpack: (caller+n)%2 == 1, Client: client}
			wg.Add(1)
			go func() {
				defer wg.Done()
				for i := range keys * 10 {
					key := i % keys
					got, err := a.Check([]string{fmt.Sprint("single:", key)}, fmt.Sprintf("%d/1h", limit))
					if err != nil {
						t.Error(err)
						return
					}
					if d := got.Decisions[0]; d.Allowed && d.Via != "unavailable" {
						admitted[key].Add(1)
					}
				}
			}()
		}
	}
	wg.Wait()
	for i := range admitted {
		if got := admitted[i].Load(); got != limit {
			t.Errorf("key %d: %d admitted, want %d", i, got, limit)
		}
	}
}
