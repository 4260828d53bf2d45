//go:build e2e

package policies

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"
)

// These tests cover what the pages say about time, on copies of the policies with short windows.
// They are the only ones that wait on the real clock: about 0.6 s, 1 s and at most 1.5 s, in
// parallel. If the machine stalls for longer than a window, the test retries with a new one.

const windowTries = 10

// checkSliding shows that Web3.Market's window slides. Half the limit is spent at once, and the
// rest 200 ms later. A request every 10 ms then polls for capacity, which appears when the first
// half has left the window of half a second. At that point as many hits as that half are sent at
// once. They are one too many until the second half has left too. A fixed window would open
// completely at its end, and so admit more than the limit within less than its length.
func checkSliding(t *testing.T, a *caseRunner) {
	const limit, window = 120, 500 * time.Millisecond
	for try := range windowTries {
		var admitted, denials []hit
		send := func(door string, hits int) (ok bool) {
			s := &step{policy: "web3market-blink", door: door, ask: "GET /verify", from: string(rune('m' + try)), hits: hits}
			g := a.send(s, len(admitted)+len(denials))
			ok = g.status == http.StatusOK
			if !ok {
				denials = append(denials, hit{g, hits})
				return ok
			}
			for range hits {
				admitted = append(admitted, hit{g, 1})
			}
			return ok
		}
		began := time.Now()
		send("json", limit/2)
		time.Sleep(time.Until(began.Add(200 * time.Millisecond))) // the halves must differ in age
		send("msgpack", limit/2)
		full, open := false, false
		for time.Since(began) < 2*window && !(full && open) {
			// Poll, because nothing signals that a hit has left the window.
			time.Sleep(10 * time.Millisecond)
			open = send("", 1)
			full = full || !open
		}
		send("json", limit/2)
		verifySliding(t, limit, window, admitted, denials)
		if full && open {
			return
		}
	}
	t.Fatalf("never saw the window full, then open")
}

// A hit is one admitted hit, or several that were denied together.
type hit struct {
	*caseResponse
	n int
}

// verifySliding checks the admitted and denied hits against a sliding window.
func verifySliding(t *testing.T, limit int, window time.Duration, admitted, denials []hit) {
	t.Helper()
	// A hit was counted between its request and its response. Allow a millisecond for rounding.
	for i := limit; i < len(admitted); i++ {
		if d := admitted[i].received.Sub(admitted[i-limit].sent); d < window-time.Millisecond {
			t.Fatalf("%d hits were admitted within %v, want no more than the limit in a window", limit+1, d)
		}
	}
	// The window is at most one slot too strict, and it has at least ten slots. A denied request
	// must have found it full.
	for _, g := range denials {
		full := g.n
		for _, h := range admitted {
			if h.sent.Before(g.received) && h.received.After(g.sent.Add(-window-window/9)) {
				full++
			}
		}
		if full <= limit {
			t.Fatalf("%d hits were denied with %d in the window, want them allowed", g.n, full-g.n)
		}
	}
}

// opensAfterRetryAfter waits as long as Retry-After says, and finds the limit open.
func opensAfterRetryAfter(t *testing.T, a *caseRunner) {
	s := &step{policy: "web3market-blink", ask: "GET /status", from: "r"}
	a.send(&step{policy: s.policy, door: "json", ask: s.ask, from: s.from, hits: 59}, 0)
	denied := untilDenied(t, a, s)
	if retry := denied.number(t, "Retry-After"); retry != 1 {
		t.Fatalf("Retry-After is %d in a window of half a second, want 1", retry)
	}
	time.Sleep(time.Until(denied.received.Add(time.Second)))
	if g := a.send(s, 0); g.status != http.StatusOK {
		t.Errorf("the request after Retry-After is denied, want 200:\n%s", g)
	}
}

// opensAtReset waits until the resetTime in the body of Xola's denial, and finds the limit open.
// Every denial is already checked for Retry-After being equal to retryInSeconds, and
// X-RateLimit-Reset to resetTime.
func opensAtReset(t *testing.T, a *caseRunner) {
	s := &step{policy: "xola-blink", ask: "GET /api?seller=s$", with: xolaCaller}
	denied := untilDenied(t, a, s)
	var body struct {
		Message   string
		RateLimit struct{ ResetTime time.Time }
	}
	if err := json.Unmarshal(denied.body, &body); err != nil {
		t.Fatal(err)
	}
	const skew = time.Second // in case the system clock is adjusted
	if reset := body.RateLimit.ResetTime; reset.After(denied.received.Add(500*time.Millisecond+time.Second+skew)) || reset.Before(denied.sent.Add(-skew)) {
		t.Fatalf("the reset is %v away, want it within the window of half a second", time.Until(reset))
	}
	if body.Message != "Too many requests, please try again later." {
		t.Errorf("the message is %q, want the one on the page", body.Message)
	}
	time.Sleep(time.Until(body.RateLimit.ResetTime))
	if g := a.send(s, 0); g.status != http.StatusOK {
		t.Errorf("the request after resetTime is denied, want 200:\n%s", g)
	}
}

// untilDenied sends requests to the nodes in turn until a limit denies.
func untilDenied(t *testing.T, a *caseRunner, s *step) *caseResponse {
	t.Helper()
	for i := range 100 * windowTries {
		if g := a.send(s, i); g.status == http.StatusTooManyRequests {
			return g
		}
	}
	t.Fatal("all requests were allowed, want a denial")
	return nil
}
