package ledger

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/protocol/ticket/tickettest"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

const resendPolicy = `name: ledger
client_ip: { trusted_proxies: [192.0.2.0/24, 198.51.100.0/24] }
attributes: { user: { header: X-User } }
key: [user]
rules:
  attributes: { match: /attributes, limits: 5/1h }
  begin:      { match: /begin, limits: 5/1h }
  ticket:     { match: /ticket, limits: [5/1h, 1 concurrent max=1m], outcomes: 200 }
`

// A resender is an application with one user. It loses a response on demand, and then sends the call again.
type resender struct {
	*cluster
	user      string
	client    *client.Client
	losesNext atomic.Bool // is cleared by the call that loses its response
	calls     int         // to /v1/begin
}

func (c *cluster) newResender(user string) *resender {
	a := &resender{cluster: c, user: user}
	config := client.Config{OnError: transport.Deny, Log: logOf(operatorIP)}
	for _, n := range c.nodes {
		config.Addrs = append(config.Addrs, n.address(server.DefaultPort))
	}
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := c.network.Host(operatorIP).Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return &lossyConn{Conn: conn, of: a}, nil
	}
	a.client = must(client.New(config))
	return a
}

// A lossyConn breaks when the response arrives that its application is to lose. Probes do not name the user.
type lossyConn struct {
	net.Conn
	of       *resender
	isDoomed atomic.Bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.of.user)) && c.of.losesNext.Swap(false) {
		c.isDoomed.Store(true)
	}
	return c.Conn.Write(b)
}

func (c *lossyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.isDoomed.Load() {
		return 0, syscall.ECONNRESET
	}
	return n, err
}

// begin resends as the Python and JavaScript middleware do, to each node in turn.
func (a *resender) begin(path string, in, out any) error {
	a.calls++
	header := http.Header{wire.CallHeader: {a.user + "/" + strconv.Itoa(a.calls)}}
	if a.losesNext.Swap(false) {
		if err := a.postWith(context.Background(), a.nodes[0], path, header, in, new(any)); err != nil {
			return err
		}
		header.Set(wire.ResentHeader, "true")
	}
	return a.postWith(context.Background(), a.nodes[a.calls%len(a.nodes)], path, header, in, out)
}

// passes sends a request that counts under a rule.
func (a *resender) passes(rule string) bool {
	if rule == "attributes" {
		d, err := a.client.Do(a.t.Context(), client.Check{Attributes: map[string]string{"path": "/attributes", "user": a.user}})
		return err == nil && d.Allowed
	}
	hasPassed := false
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { hasPassed = true })
	limited := tickettest.Middleware(a.begin, a.poster(a.nodes[1]), handler)
	if rule == "code" {
		limited = middleware.LimitBy(a.client, rule, func(*http.Request) string { return a.user }, "5/1h")(handler)
	}
	r := httptest.NewRequest(http.MethodGet, "/"+rule, nil)
	r.Header.Set("X-User", a.user)
	limited.ServeHTTP(httptest.NewRecorder(), r)
	return hasPassed
}

// exhaust uses up the limit of a rule, and loses the first response to each request.
func (a *resender) exhaust(rule string) {
	for i := range 5 {
		a.losesNext.Store(true)
		if !a.passes(rule) {
			a.t.Errorf("request %d of %s under %s was refused, want 5 to pass", i+1, a.user, rule)
		}
		if a.losesNext.Load() {
			a.t.Errorf("request %d of %s under %s has lost no response", i+1, a.user, rule)
		}
		time.Sleep(time.Second)
	}
	if a.passes(rule) {
		a.t.Errorf("request 6 of %s under %s has passed, want only 5", a.user, rule)
	}
}

// A node joins meanwhile, so some of the keys move.
func TestAResentHitCountsOnce(t *testing.T) {
	for rule, attribute := range map[string]string{"code": "key", "attributes": "user", "begin": "user", "ticket": "user"} {
		t.Run(rule, func(t *testing.T) {
			t.Parallel()
			f := fault{Class: join}
			s := &scenario{Nodes: 3, Faults: []fault{f}}
			withPauses(t, s, func(t *testing.T, c *cluster, users []string) {
				c.push(resendPolicy)
				time.Sleep(time.Second)
				ledger := &codeRun{cluster: c, served: map[codeAccount]int{}}
				var applications sync.WaitGroup
				for _, user := range users {
					a := c.newResender(user)
					defer a.client.Close()
					applications.Go(func() { a.exhaust(rule) })
					ledger.served[codeAccount{rule, attribute + "=" + user}] = 5
				}
				time.Sleep(2 * time.Second)
				c.inject(s, f)
				applications.Wait()
				time.Sleep(5 * time.Second)
				ledger.checkUsage()
			})
		})
	}
}

const undecidedPolicy = `name: ledger
attributes: { user: { application: true } }
key: [user]
rules:
  open:   { match: /open, limits: 2/1h }
  closed: { match: /closed, limits: 2/1h, failure_mode: deny }
  free:   { limits: 9/1h, overrides: [{ key: { user: provider-* }, limits: unlimited }] }
`

// checkAll sends one check of each user under a rule. Users whose holder is stalled get the failure mode.
func (c *cluster) checkAll(at *node, rule, id string, users []string, header http.Header) []wire.Decision {
	request := wire.Request{Timeout: 20}
	for _, user := range users {
		attributes := map[string]string{"path": "/" + rule, "user": user, wire.AutoIDAttribute: id}
		request.Checks = append(request.Checks, wire.Check{Attributes: attributes})
	}
	var answer wire.Answer
	if err := c.postWith(c.t.Context(), at, wire.Path, header, request, &answer); err != nil {
		c.t.Fatal(err)
	}
	return answer.Decisions
}

func TestARetryReplacesAnUndecidedCheckInTheUsage(t *testing.T) {
	t.Parallel()
	withPauses(t, &scenario{Nodes: 3}, func(t *testing.T, c *cluster, _ []string) {
		c.push(undecidedPolicy)
		ledger := &codeRun{cluster: c, served: map[codeAccount]int{}}
		var users []string
		for i := range 60 {
			users = append(users, "provider-"+strconv.Itoa(i))
		}
		for _, step := range []struct {
			name, rule   string
			staysStalled bool
			wantAllowed  bool
		}{
			{name: "undecided again", rule: "open", staysStalled: true, wantAllowed: true},
			{name: "a repeat of an allowed check", rule: "open", wantAllowed: true},
			{name: "denied", rule: "open"},
			{name: "a repeat of a denied check", rule: "closed", wantAllowed: true},
		} {
			serve := func(user string) {
				ledger.served[codeAccount{step.rule, "user=" + user}]++
				ledger.served[codeAccount{"free", "user=" + user}]++
			}
			time.Sleep(2 * time.Second)
			c.network.Streams.Pause(c.nodes[2].ip)
			var undecided []string
			digits := ""
			for i, d := range c.checkAll(c.nodes[0], step.rule, step.name, users, http.Header{}) {
				if d.Via == transport.ViaUnavailable.String() {
					undecided = append(undecided, users[i])
					digits += map[bool]string{true: "1", false: "0"}[d.Allowed]
				} else if d.Allowed {
					serve(users[i])
				}
			}
			if len(undecided) == 0 {
				t.Fatalf("%s: the stalled node holds none of the keys", step.name)
			}
			if !step.staysStalled {
				c.network.Streams.Resume(c.nodes[2].ip)
				time.Sleep(10 * time.Millisecond) // the holder gets the first attempts
			}
			header := http.Header{wire.ResentHeader: {"true"}, wire.UndecidedHeader: {digits}}
			for i, d := range c.checkAll(c.nodes[1], step.rule, step.name, undecided, header) {
				if d.Allowed != step.wantAllowed {
					t.Errorf("%s: the retry of %s got %+v, want Allowed: %v", step.name, undecided[i], d, step.wantAllowed)
				}
				if d.Allowed {
					serve(undecided[i])
				}
			}
			c.network.Streams.Resume(c.nodes[2].ip)
		}
		time.Sleep(5 * time.Second)
		ledger.checkUsage()
	})
}
