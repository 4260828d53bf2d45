package transport_test

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

// An interleaved node calls After between a request and its response, as if other clients were
// active then.
type interleaved struct{ fake.Checker }

func (n *interleaved) decide(k transport.Check) transport.Decision {
	r := transport.Request{Checks: []transport.Check{k}}
	n.Next.Check(&r)
	return r.Decisions[0]
}

// peekDuringRefund peeks at a cost of 6 while 6 of 10 hits are spent. They are refunded right after
// the peek, so the holder allows the check that was to find the retry time. It calls meanwhile before
// that check's response arrives. Afterwards nothing may be spent, taken or locked out.
func peekDuringRefund(t *testing.T, meanwhile func(n *interleaved, k transport.Check, d *transport.Decision)) {
	t.Helper()
	k := transport.Check{Key: []byte("user=ann"), Hits: 6}
	for _, text := range []string{"10/1h lockout=1h", "100 concurrent max=5m"} {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		k.Limits = append(k.Limits, transport.NewLimit("api", "calls", l))
	}
	n := &interleaved{fake.Checker{Next: local.New(bucket.Instant(time.Now().UnixMicro()), 1, 100)}}
	checks := []transport.Check{k}
	spent := n.decide(k)
	peek := transport.Request{Checks: transport.AppendPeeks(nil, checks)}
	n.Check(&peek)
	n.decide(transport.AppendRefunds(nil, checks, []transport.Decision{spent})[0])

	wasAllowed := false
	n.After = func(r *transport.Request) {
		n.After = func(*transport.Request) {}
		wasAllowed = r.Decisions[0].Allowed
		meanwhile(n, k, &r.Decisions[0])
	}
	transport.PeekCosts(n, checks, peek.Decisions, time.Now().Add(time.Second))
	if !wasAllowed {
		t.Fatal("PeekCosts sent no check that was allowed")
	}
	k.Hits, k.Each = 0, true
	if d := n.decide(k); d.LockedOut || d.Each[0].Current != 0 || d.Each[1].Current != 0 {
		t.Errorf("locked out: %v, %d hits and %d slots; want nothing", d.LockedOut, d.Each[0].Current, d.Each[1].Current)
	}
}

func TestPeekCostsStartsNoLockout(t *testing.T) {
	peekDuringRefund(t, func(n *interleaved, k transport.Check, _ *transport.Decision) {
		if n.decide(k).Allowed {
			t.Error("12 of 10 hits were allowed")
		}
	})
}

func TestPeekCostsKeepsNothingAfterALostResponse(t *testing.T) {
	peekDuringRefund(t, func(_ *interleaved, _ transport.Check, d *transport.Decision) {
		*d = transport.Decision{Via: transport.ViaUnavailable}
		d.By = -1
	})
}

func TestPeekCostsReportsWhatRemainsBeforeTheCost(t *testing.T) {
	k := transport.Check{Key: []byte("user=ann")}
	for _, text := range []string{"3/1h requests", "1000/1h"} {
		l, err := bucket.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		k.Limits = append(k.Limits, transport.NewLimit("api", "calls", l))
	}
	n := local.New(bucket.Instant(time.Now().UnixMicro()), 1, 100)
	for _, c := range []struct {
		hits          int64
		wantAllowed   bool
		wantRemaining uint32
	}{{500, true, 3}, {1000, true, 3}, {1001, false, 1000}} {
		k.Hits = c.hits
		peek := transport.Request{Checks: transport.AppendPeeks(nil, []transport.Check{k})}
		n.Check(&peek)
		transport.PeekCosts(n, []transport.Check{k}, peek.Decisions, time.Now().Add(time.Second))
		if d := peek.Decisions[0]; d.Allowed != c.wantAllowed || d.Remaining != c.wantRemaining {
			t.Errorf("a peek at %d hits is allowed: %t with %d remaining, want %t with %d", c.hits, d.Allowed, d.Remaining, c.wantAllowed, c.wantRemaining)
		}
	}
}
