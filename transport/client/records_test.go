package client

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/door/doortest"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/native"
	"github.com/stint-limiter/stint/transport/testing/bubble"
	"github.com/stint-limiter/stint/transport/wire"
)

// A books is a cluster that lists its records.
type books struct {
	transport.Checker
	*network
	t *testing.T

	mu      sync.Mutex
	records []string
	// announcements has the scope and WasAnnounced of each record of a request.
	announcements []string
}

func (b *books) Running(int) {}

func (b *books) Record(r *lifetime.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r.Scope == lifetime.Running || r.Scope == lifetime.OneRequest {
		b.announcements = append(b.announcements, fmt.Sprint(r.Scope, " ", r.WasAnnounced))
	}
	if len(r.Checks) > 0 && r.Scope != lifetime.Running && (r.Scope != lifetime.Batch || r.Hits(0) != 0) {
		b.records = append(b.records, fmt.Sprintf("%v of %d", r.Scope, r.Hits(0)))
	}
}

func (b *books) want(records ...string) {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(b.records, records) {
		b.t.Errorf("the records are %q, want %q", b.records, records)
	}
}

// withBooks runs a test with two nodes. serve starts a request that reserves 50, runs for a time and costs 3.
func withBooks(t *testing.T, test func(b *books, c *Client, serve func(runsFor time.Duration))) {
	p := doortest.Policy(t, "name: api\nrules: { a: { key: [ip], limits: 999/1h, cost: { default: 50, answer: { header: X-Cost } } } }")
	bubble.Test(t, func(t *testing.T) {
		nw := newNetwork("a:1", "b:1")
		defer nw.close()
		b := &books{Checker: nw.counter, network: nw, t: t}
		for _, f := range nw.nodes {
			f.door = native.New(native.Config{Checker: b})
		}
		c := newTestClient(t, nw, Config{Addrs: []string{"a:1", "b:1"}})
		defer c.Close()
		limited := middleware.New(c, p)
		var requests sync.WaitGroup
		defer requests.Wait()
		test(b, c, func(runsFor time.Duration) {
			requests.Go(func() {
				limited(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					time.Sleep(runsFor)
					w.Header().Set("X-Cost", "3")
				})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
			})
			synctest.Wait()
		})
	})
}

func TestALongRequestIsNotLost(t *testing.T) {
	withBooks(t, func(b *books, _ *Client, serve func(time.Duration)) {
		serve(10 * time.Minute)
		time.Sleep(11 * time.Minute)
		b.want("request of 3")
	})
}

// Other regions get the known cost of a request from its first record, whichever node takes that.
func TestRecordsSayThatARequestWasAnnounced(t *testing.T) {
	withBooks(t, func(b *books, _ *Client, serve func(time.Duration)) {
		serve(time.Minute)
		time.Sleep(time.Second / 2)
		var once sync.Once
		for _, f := range b.nodes {
			f.set(func(f *fakeNode) {
				f.after = func(int) (hangUp bool) {
					once.Do(func() { hangUp = true })
					return hangUp
				}
			})
		}
		time.Sleep(5 * time.Minute)
		b.mu.Lock()
		defer b.mu.Unlock()
		if got, want := slices.Compact(b.announcements), []string{"running false", "running true", "request true"}; !slices.Equal(got, want) {
			t.Errorf("the records are %q, want %q", got, want)
		}
	})
}

func TestTheRunningRequestsOfADeadProgramAreReported(t *testing.T) {
	withBooks(t, func(b *books, c *Client, serve func(time.Duration)) {
		serve(0)
		serve(time.Minute)
		time.Sleep(time.Second)
		_ = c.Close()
		time.Sleep(3*time.Minute + time.Second) // the settlement is given up too
		b.want("request of 3", "lost of 50")
	})
}

func TestAStoppingNodeReportsOnlyDeadPrograms(t *testing.T) {
	withBooks(t, func(b *books, c *Client, serve func(time.Duration)) {
		stopNodes := func() {
			time.Sleep(time.Second / 2)
			for _, f := range b.nodes {
				f.door.AwaitClients(b.t.Context())
			}
		}
		serve(time.Minute)
		stopNodes()
		b.want()
		_ = c.Close()
		stopNodes()
		b.want("lost of 50")
		time.Sleep(3 * time.Minute) // the settlement is given up
	})
}

func TestCloseSendsTheLastRecords(t *testing.T) {
	withBooks(t, func(b *books, c *Client, serve func(time.Duration)) {
		serve(0)
		serve(0)
		_ = c.Close()
		b.want("request of 3", "request of 3")
	})
}

func TestARecordWhoseResponseIsLostCountsOnce(t *testing.T) {
	withBooks(t, func(b *books, c *Client, serve func(time.Duration)) {
		serve(time.Minute)
		serve(time.Second)
		var once sync.Once
		for _, f := range b.nodes {
			f.set(func(f *fakeNode) {
				f.after = func(request int) (hangUp bool) {
					if f.mu.Lock(); contains(f.bodies[request-1], "\xa4cost") {
						once.Do(func() { hangUp = true })
					}
					f.mu.Unlock()
					return hangUp
				}
			})
		}
		time.Sleep(5 * time.Minute)
		once.Do(func() { t.Error("no response was lost") })
		b.want("request of 3", "request of 3")
		if lost := c.Stats().LostRecords; lost != 0 {
			t.Errorf("%d records are lost, want 0", lost)
		}
	})
}

func TestRecordsOutlastAnOutage(t *testing.T) {
	withBooks(t, func(b *books, _ *Client, serve func(time.Duration)) {
		refuse := func(refuse bool) {
			for _, f := range b.nodes {
				f.set(func(f *fakeNode) { f.refuse = refuse })
			}
		}
		refuse(true)
		serve(0)
		time.Sleep(10 * time.Second)
		refuse(false)
		time.Sleep(3 * time.Minute)
		b.want("request of 3")
	})
}

// Without records the nodes record the checks as they come, so nothing is lost and nothing counts twice.
func TestNodesThatTakeNoRecords(t *testing.T) {
	for name, refuse := range map[string]func(*fasthttp.RequestCtx) *transport.Problem{
		"the node for the checks runs 0.5.0": func(ctx *fasthttp.RequestCtx) *transport.Problem {
			if string(ctx.Path()) == wire.Path && contains(ctx.Request.Body(), "\xa6record") {
				return &transport.Problem{Status: http.StatusBadRequest, Detail: `checks[0]: unknown field "record"`}
			}
			return nil
		},
		"a gateway passes only checks": func(ctx *fasthttp.RequestCtx) *transport.Problem {
			if string(ctx.Path()) != wire.Path {
				return &transport.Problem{Status: http.StatusForbidden}
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBooks(t, func(b *books, _ *Client, serve func(time.Duration)) {
				for _, f := range b.nodes {
					f.set(func(f *fakeNode) {
						f.handle = func(_ int, ctx *fasthttp.RequestCtx) bool {
							p := refuse(ctx)
							if p != nil {
								door.Refuse(ctx, p)
							}
							return p != nil
						}
					})
				}
				for range 2 {
					serve(0)
					time.Sleep(2 * fieldRetry)
				}
				b.want("batch of 50", "batch of 3", "batch of 50", "batch of 3")
			})
		})
	}
}
