//go:build e2e

package cluster

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// After SIGTERM a node becomes unready at once. It serves new connections for the duration of
// --drain, each with `Connection: close`.
func TestDrain(t *testing.T) {
	t.Parallel()
	const drain = 2 * time.Second
	n := kit.StartCluster(t, 1, "--drain", drain.String()).Nodes[0]
	told := time.Now()
	if err := syscall.Kill(n.PID(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	kit.WaitFor(t, "red at /readyz", func() bool {
		out, code := kit.Stint(t, "health", "--admin", n.Admin())
		return code == kit.ExitFailed && strings.Contains(out, "leaving: ")
	})
	fresh := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Second}
	var last time.Duration // when the last successful call began
	for answered := 0; ; answered++ {
		began := time.Since(told)
		resp, err := fresh.Post("http://"+n.Checks()+"/v1/check", "application/json", strings.NewReader(`{"checks":[{"key":"k","limits":["5/1h"],"hits":0}]}`))
		if err != nil {
			if began < drain {
				t.Errorf("%v after the signal: %v, want a response", began, err)
			}
			break
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK || !resp.Close {
			t.Errorf("%v after the signal: status %d, close %v; want 200 and close", began, resp.StatusCode, resp.Close)
		}
		last = began
		time.Sleep(10 * time.Millisecond)
	}
	if last < drain/2 {
		t.Errorf("the last call succeeded %v after the signal, want about %v", last, drain)
	}
	<-n.Done()
	if n.Err() != nil {
		t.Error(n.Err())
	}
}
