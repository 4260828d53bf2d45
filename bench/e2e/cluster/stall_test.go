//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// All nodes are paused for longer than the timeout of a check, and run only for moments in between,
// as on a starved machine. A flood still gets the limit and no more.
func TestStalledNodesDoNotFailOpen(t *testing.T) {
	const limit, callers, stalls = 100, 150, 3
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			// A failover between two stalls could lose hits, which is not the subject here.
			c := kit.StartCluster(t, nodes, "--leases=false", "--patience", "3")
			client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}, Timeout: time.Minute}
			defer client.CloseIdleConnections()
			body := fmt.Sprintf(`{"checks": [{"key": "flood", "limits": ["%d/1h"]}]}`, limit)
			var allowed, denied, undecided atomic.Int64
			var isOver atomic.Bool
			var flood sync.WaitGroup
			stop := func() { isOver.Store(true); flood.Wait() }
			defer stop()
			for i := range callers {
				flood.Go(func() {
					for !isOver.Load() {
						response, err := client.Post("http://"+c.Nodes[i%nodes].Checks()+"/v1/check", "application/json", strings.NewReader(body))
						if err != nil {
							t.Error(err)
							return
						}
						text, _ := io.ReadAll(response.Body)
						response.Body.Close()
						switch {
						case strings.Contains(string(text), `"via":"unavailable"`):
							undecided.Add(1)
						case strings.Contains(string(text), `"allowed":true`):
							allowed.Add(1)
						default:
							denied.Add(1)
						}
					}
				})
			}
			kit.WaitFor(t, "the flood is being denied", func() bool { return denied.Load() > 20*callers })
			signalAll := func(signal func(*proc.Node) error) {
				for _, n := range c.Nodes {
					if err := signal(n); err != nil {
						t.Error(err)
					}
				}
			}
			for range stalls {
				signalAll((*proc.Node).Pause)
				time.Sleep(1300 * time.Millisecond)
				signalAll((*proc.Node).Resume)
				time.Sleep(10 * time.Millisecond)
			}
			stop()
			if allowed.Load() != limit || undecided.Load() != 0 {
				t.Errorf("%d checks were allowed and %d undecided; want %d and 0", allowed.Load(), undecided.Load(), limit)
			}
			if n := kit.Metric(t, c.Nodes[0], "stint_wakes_total"); n == 0 {
				t.Error("stint_wakes_total = 0, want the stalls")
			}
		})
	}
}
