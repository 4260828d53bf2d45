package main

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"
)

// After SIGTERM a node is not ready at once, and answers new connections for the time of --drain, each with `Connection: close`.
func TestDrain(t *testing.T) {
	t.Parallel()
	const drain = 2 * time.Second
	n := cluster(t, 1, "--drain", drain.String()).Nodes[0]
	told := time.Now()
	if err := syscall.Kill(n.PID(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "red at /readyz", func() bool {
		out, code := stint(t, "health", "--admin", n.Admin())
		return code == exitFailed && strings.Contains(out, "leaving: ")
	})
	fresh := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Second}
	var last time.Duration // when the last call that was answered began
	for answered := 0; ; answered++ {
		began := time.Since(told)
		resp, err := fresh.Post("http://"+n.Checks()+"/v1/check", "application/json", strings.NewReader(`{"checks":[{"key":"k","limits":["5/1h"],"hits":0}]}`))
		if err != nil {
			if began < drain {
				t.Errorf("%v after the signal: %v", began, err)
			}
			break
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusOK || !resp.Close {
			t.Errorf("%v after the signal: status %d, close %v", began, resp.StatusCode, resp.Close)
		}
		last = began
		time.Sleep(10 * time.Millisecond)
	}
	if last < drain/2 {
		t.Errorf("the last call was answered %v after the signal, want about %v", last, drain)
	}
	<-n.Done()
	if n.Err() != nil {
		t.Error(n.Err())
	}
}
