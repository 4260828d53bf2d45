package client

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/native"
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
