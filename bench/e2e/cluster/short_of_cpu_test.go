//go:build e2e

package cluster

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Nodes that run for a fifth of the time lengthen their timeouts, and name the cause. Both end with the shortage.
func TestHealthNamesAShortageOfCPU(t *testing.T) {
	c := kit.StartCluster(t, 3, "--patience", "1")
	done := make(chan struct{})
	var stalling sync.WaitGroup
	stop := sync.OnceFunc(func() {
		close(done)
		stalling.Wait()
	})
	defer stop()
	for i, n := range c.Nodes {
		stalling.Go(func() {
			for runs := time.Duration(i) * 40 * time.Millisecond; ; runs = 25 * time.Millisecond {
				select {
				case <-done:
					return
				case <-time.After(runs):
				}
				n.Pause()
				time.Sleep(100 * time.Millisecond)
				n.Resume()
			}
		})
	}
	n := c.Nodes[0]
	kit.Within(t, time.Minute, func() error {
		_, page := kit.AdminPage(t, n, "/readyz?verbose")
		blamesOthers := strings.Contains(page, "round trip") || strings.Contains(page, "network partition") || strings.Contains(page, "UDP")
		return kit.Unless(strings.Contains(page, "short of CPU") && !blamesOthers, "/readyz is %s, want only a shortage of CPU", page)
	})
	if factor := kit.Metric(t, n, "stint_timeout_factor"); factor < 2 {
		t.Errorf("stint_timeout_factor is %v, want at least 2", factor)
	}
	stop()
	kit.Within(t, time.Minute, func() error {
		_, page := kit.AdminPage(t, n, "/readyz?verbose")
		return kit.Unless(!strings.Contains(page, "short of CPU"), "after the shortage, /readyz is %s", page)
	})
}
