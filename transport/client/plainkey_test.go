package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/native"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

type withWildcard struct {
	fake.Func
	exists *atomic.Bool
}

func (w withWildcard) NeedsPlainKey(*transport.Check) bool { return w.exists.Load() }

// A node that does not ask may be of release 0.12.0, which would refuse the field.
func TestOnlyANodeThatAsksGetsAPlainKey(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, nw *network, c *Client) {
		decided, hasWildcard := make(chan string, 8), new(atomic.Bool)
		checker := withWildcard{exists: hasWildcard, Func: func(r *transport.Request) {
			for _, check := range r.Checks {
				if !contains(check.Key, probeKey) {
					decided <- check.PlainKey
				}
			}
			nw.counter.Check(r)
		}}
		for _, f := range nw.nodes {
			f.set(func(f *fakeNode) { f.door = native.New(native.Config{Checker: checker}) })
		}
		for i, step := range []struct {
			hasWildcard bool
			has, want   string
		}{{true, "key=ann", "key=ann"}, {false, "key=ann", ""}, {true, "key=ann", "key=ann"}, {true, "", ""}} {
			hasWildcard.Store(step.hasWildcard)
			limits := []transport.Limit{limit(transport.CodePolicy, "api", "9/1m")}
			check := transport.Check{Key: []byte("k"), Limits: limits, Hits: 1, PlainKey: step.has}
			r := transport.Request{Checks: []transport.Check{check}, Deadline: time.Now().Add(time.Second)}
			c.Check(&r)
			if d := r.Decisions[0]; !d.Allowed || int(d.Remaining) != 8-i {
				t.Fatalf("with %+v the decision is %+v, want %d hits left", step, d, 8-i)
			}
			if got := <-decided; got != step.want {
				t.Errorf("with %+v the node decided on the plain key %q", step, got)
			}
		}
	})
}

func askingDoor(decide fake.Func, asks bool) *native.Door {
	exists := new(atomic.Bool)
	exists.Store(asks)
	return native.New(native.Config{Checker: withWildcard{decide, exists}})
}

func checkWithPlainKey(c *Client) transport.Decision {
	limits := []transport.Limit{limit(transport.CodePolicy, "api", "9/1m")}
	check := transport.Check{Key: []byte("k"), Limits: limits, Hits: 1, PlainKey: "key=ann"}
	r := transport.Request{Checks: []transport.Check{check}, Deadline: time.Now().Add(time.Second)}
	c.Check(&r)
	return r.Decisions[0]
}

func TestFailoverOfACheckWithAPlainKey(t *testing.T) {
	for name, x := range map[string]struct {
		aAsks, bAsks, aIsUnable bool
		lost                    int      // the request to a whose response is lost
		want                    []string // of each request: its node, its plain key and its wire.UndecidedHeader
	}{
		"undecided":             {aAsks: true, bAsks: true, aIsUnable: true, want: []string{"a", "a key", "b 1", "b key 1"}},
		"undecided without ask": {bAsks: true, aIsUnable: true, want: []string{"a", "b 1", "b key 1"}},
		"undecided, then old":   {aAsks: true, aIsUnable: true, want: []string{"a", "a key", "b 1"}},
		"lost":                  {aAsks: true, bAsks: true, lost: 2, want: []string{"a", "a key", "b", "b key"}},
		"lost without ask":      {bAsks: true, lost: 1, want: []string{"a", "b", "b key"}},
		"lost, then old":        {aAsks: true, lost: 2, want: []string{"a", "a key", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			inNetwork(t, Config{}, func(t *testing.T, nw *network, c *Client) {
				var got []string
				holder := nw.withBuckets()
				a, b := nw.nodes["a:1"], nw.nodes["b:1"]
				a.door, b.door = askingDoor(holder.Check, x.aAsks), askingDoor(holder.Check, x.bAsks)
				if x.aIsUnable {
					a.door = askingDoor(nw.without(""), x.aAsks)
				}
				a.after = func(request int) bool { return request == x.lost }
				for _, f := range nw.nodes {
					f.handle = func(_ int, ctx *fasthttp.RequestCtx) bool {
						request := f.addr[:1]
						if contains(ctx.Request.Body(), "key=ann") {
							request += " key"
						}
						if digits := ctx.Request.Header.Peek(wire.UndecidedHeader); digits != nil {
							request += " " + string(digits)
						}
						if !contains(ctx.Request.Body(), probeKey) {
							got = append(got, request)
						}
						return false
					}
				}
				if d := checkWithPlainKey(c); !d.Allowed || d.Remaining != 8 {
					t.Errorf("the decision is %+v, want 8 hits left", d)
				}
				if !slices.Equal(got, x.want) {
					t.Errorf("the requests are %q, want %q", got, x.want)
				}
			})
		})
	}
}

func TestAnAskAndAnUndecidedCheckInOneRequest(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, nw *network, c *Client) {
		a, release := nw.nodes["a:1"], make(chan struct{})
		a.door, a.before = askingDoor(nw.without("far"), true), func(int) { <-release }
		var wg sync.WaitGroup
		wg.Go(func() { allowed(t, c, "first", "9/1m") })
		synctest.Wait() // the next two calls queue behind it
		wg.Go(func() {
			if d, err := c.Allow(context.Background(), "far", "9/1m"); err != nil || d.Remaining != 8 {
				t.Errorf("the other check got %+v, %v; want 8 hits left", d, err)
			}
		})
		wg.Go(func() {
			if d := checkWithPlainKey(c); !d.Allowed || d.Remaining != 8 {
				t.Errorf("the check with a plain key got %+v, want 8 hits left", d)
			}
		})
		synctest.Wait()
		close(release)
		wg.Wait()
		if got := [2]int{a.requests(), nw.nodes["b:1"].requests()}; got != [2]int{3, 1} {
			t.Errorf("the nodes got %v requests, want 3 and 1", got)
		}
	})
}
