//go:build e2e

package integrations

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

const (
	rollingLimit  = "600/1h"
	rollingCount  = 600
	rollingPolicy = `
name: rolling
client_ip: { trusted_proxies: [private] }
attributes:
  caller: { header: X-Caller }
key: [caller]
rules:
  all: { limits: ` + rollingLimit + ` }
`
)

// application returns the address of the backend behind the proxies that call Stint for each request.
func application(t *testing.T) string {
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	return app.Listener.Addr().String()
}

// callers are the clients of one front. Each has its own key, and calls until it is stopped.
type callers struct {
	wg    sync.WaitGroup
	ended chan struct{}
	all   []*caller

	mu       sync.Mutex // protects the following fields
	now      string     // the current phase of the restart
	failures map[string]int
}

type caller struct {
	*http.Client
	addr, key string
	asked     atomic.Int64
	allowed   atomic.Int64
}

// outcome is the result of a call.
type outcome struct{ allowed, decided bool }

func startCallers(t *testing.T, f *front) *callers {
	c := &callers{ended: make(chan struct{}), failures: map[string]int{}}
	for i, keeps := range []bool{true, false, true, false} {
		one := &caller{
			Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: !keeps}, Timeout: 10 * time.Second},
			addr:   f.addr, key: strings.ReplaceAll(f.name, " ", "-") + "-" + strconv.Itoa(i),
		}
		t.Cleanup(one.CloseIdleConnections)
		c.all = append(c.all, one)
		c.wg.Go(func() {
			for {
				select {
				case <-c.ended:
					return
				case <-time.After(20 * time.Millisecond):
				}
				one.asked.Add(1)
				got, err := f.ask(one)
				switch {
				case err != nil:
					c.wrong(fmt.Sprintf("connections are kept: %v, %v", keeps, err))
				case !got.decided:
					c.wrong(fmt.Sprintf("keep-alive %v: undecided", keeps))
				case got.allowed:
					one.allowed.Add(1)
				}
			}
		})
	}
	return c
}

func (c *callers) during(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = what
}

func (c *callers) wrong(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures["while "+c.now+": "+what]++
}

func (c *callers) stop() {
	close(c.ended)
	c.wg.Wait()
}

// report spends the rest of each key's limit, and reports the failures.
func (c *callers) report(t *testing.T, f *front) {
	t.Helper()
	for what, n := range c.failures {
		t.Errorf("%d × %s", n, what)
	}
	for _, one := range c.all {
		asked, allowed := one.asked.Load(), one.allowed.Load()
		if asked < 100 {
			t.Errorf("%s made %d calls, want at least 100", one.key, asked)
		}
		for range 2 * rollingCount {
			got, err := f.ask(one)
			if err != nil {
				t.Fatal(err)
			}
			if !got.allowed {
				break
			}
			allowed++
		}
		t.Logf("%s: %d calls, %d allowed in total", one.key, asked, allowed)
		if allowed > rollingCount {
			t.Errorf("%s: %d allowed, want no more than %s permits", one.key, allowed, rollingLimit)
		}
	}
}

// callCheck calls /v1/check with the limits in the request.
func callCheck(c *caller) (outcome, error) {
	resp, err := c.Post("http://"+c.addr+"/v1/check", "application/json", strings.NewReader(fmt.Sprintf(`{"checks":[{"key":%q,"limits":[%q]}],"timeout_ms":9000}`, c.key, rollingLimit)))
	if err != nil {
		return outcome{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return outcome{}, err
	}
	var a kit.CheckResponse
	if err := json.Unmarshal(b, &a); resp.StatusCode != http.StatusOK || err != nil || len(a.Decisions) != 1 {
		return outcome{}, fmt.Errorf("%s: %.200s", resp.Status, b)
	}
	return outcome{a.Decisions[0].Allowed, a.Decisions[0].Via != "unavailable"}, nil
}

// callApplication calls the application through a proxy that calls Stint. An allowed response
// without the policy's headers was undecided.
func callApplication(c *caller) (outcome, error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+c.addr+"/", nil)
	if err != nil {
		return outcome{}, err
	}
	req.Header.Set("X-Caller", c.key)
	resp, err := c.Do(req)
	if err != nil {
		return outcome{}, err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return outcome{}, err
	}
	switch resp.StatusCode {
	case http.StatusOK, http.StatusTooManyRequests:
		return outcome{resp.StatusCode == http.StatusOK, resp.Header.Get("X-RateLimit-Limit") != ""}, nil
	}
	return outcome{}, errors.New(resp.Status)
}
