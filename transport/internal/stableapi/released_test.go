package stableapi_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/forwardauth"
	"github.com/stint-limiter/stint/transport/httpserver"
	"github.com/stint-limiter/stint/transport/native"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file is a program that was written against the first release. It must go on compiling and
// passing as it is: other people have programs like it. Add to it what a later release promises;
// change nothing.

// A counter is a Checker of a user's own: it counts each key for ever.
type counter struct {
	mu    sync.Mutex
	spent map[string]int64
}

func (c *counter) Check(r *transport.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r.Decisions = r.Decisions[:0]
	for _, check := range r.Checks {
		limit := check.Limits[0]
		d := transport.Decision{Via: transport.ViaHolder, Holder: "counter"}
		d.Allowed = c.spent[string(check.Key)]+check.Hits <= int64(limit.Count)
		if d.Allowed {
			c.spent[string(check.Key)] += check.Hits
		} else {
			d.Retry, d.Reset = 30*time.Second, 30*time.Second
		}
		d.Limit, d.Remaining = limit.Count, uint32(int64(limit.Count)-c.spent[string(check.Key)])
		r.Decisions = append(r.Decisions, d)
	}
}

const releasedPolicy = `
name: shop
key: [ip]
rules:
  search: { match: GET /search, limits: 2/1m }
headers: { X-RateLimit-Remaining: "${remaining}" }
denied: { status: 429, body: "slow down" }
`

func TestProgramOfTheFirstRelease(t *testing.T) {
	p, problems := policy.Parse("shop.yaml", []byte(releasedPolicy))
	if problems.Err() {
		t.Fatal(problems)
	}
	checker := &counter{spent: map[string]int64{}}
	config := door.Config{Checker: checker, Policies: func() []*policy.Policy { return []*policy.Policy{p} }, FailureMode: transport.Deny}
	server := httpserver.New(httpserver.Config{
		Routes:      map[string]fasthttp.RequestHandler{native.Path: native.New(config).Handle, forwardauth.Path: forwardauth.New(config).Handle},
		IdleTimeout: time.Minute, Concurrency: 10,
	})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()

	c, err := client.New(client.Config{Addrs: []string{ln.Addr().String()}, Timeout: time.Minute, Attempt: time.Minute, OnError: transport.Allow})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []bool{true, true, false} {
		if d, err := c.Allow(context.Background(), "account:42", "2/1m"); err != nil || d.Allowed != want || d.Via != transport.ViaHolder {
			t.Errorf("hit %d by the client: %+v, %v", i+1, d, err)
		}
	}
	d, err := c.Do(context.Background(), client.Check{Attributes: map[string]string{"method": "GET", "path": "/search", "ip": "192.0.2.1"}, Render: true})
	if err != nil || !d.Allowed || d.Answer == nil || d.Answer.Status != http.StatusOK {
		t.Errorf("a rendered answer: %+v, %v", d, err)
	}

	// A client is a Checker too, so a policy works over it.
	var plan policy.Plan
	if err := p.Plan(&policy.Request{Method: "GET", URI: "/search?q=1", Peer: netip.MustParseAddr("192.0.2.1")}, bucket.Instant(time.Now().UnixMicro()), &plan); err != nil {
		t.Fatal(err)
	}
	var answer policy.Answer
	for i, want := range []int{http.StatusOK, http.StatusOK, http.StatusTooManyRequests} {
		r := transport.Request{Checks: plan.Checks, Deadline: time.Now().Add(time.Minute)}
		c.Check(&r)
		p.Render(&plan, r.Decisions, bucket.Instant(time.Now().UnixMicro()), &answer)
		if answer.Status != want || answer.Rule != "search" {
			t.Errorf("request %d: status %d by %s, want %d", i+1, answer.Status, answer.Rule, want)
		}
	}

	// A proxy asks for a caller.
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+ln.Addr().String()+forwardauth.Path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("X-Forwarded-Method", "GET")
	req.Header.Set("X-Forwarded-Uri", "/search")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("/v1/auth: %s", resp.Status)
	}

	var text bytes.Buffer
	if err := policy.Try(p, policy.TryOptions{Method: "GET", URL: "/search", N: 3}, &text); err != nil || !strings.Contains(text.String(), "slow down") {
		t.Errorf("try: %v\n%s", err, text.String())
	}
	if l, err := bucket.Parse("100/1m token_bucket burst=200"); err != nil || l.Count != 100 || l.Algorithm != bucket.TokenBucket || fmt.Sprint(l) != "100/1m token_bucket burst=200" {
		t.Errorf("a limit: %v, %v", l, err)
	}

	c.Close()
	http.DefaultClient.CloseIdleConnections()
	if err := server.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	if err := <-served; err != nil {
		t.Error(err)
	}
}

// client.Transport waits when an API says so.
func TestTransportOfTheFirstRelease(t *testing.T) {
	calls := 0
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		calls++
		if calls == 1 {
			w.Header().Set("Retry-After", "0")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer api.Close()
	caller := &http.Client{Transport: &client.Transport{SlowDown: 0.2, Attempts: 2, MinBackoff: time.Millisecond}}
	resp, err := caller.Get(api.URL)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK || calls != 2 {
		t.Errorf("%s after %d calls", resp.Status, calls)
	}
}
