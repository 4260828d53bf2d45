// Package load generates load for rate limiters and verifies their decisions.
//
// A [Workload] defines the keys, their limits and the batch size. A [Session] runs one workload
// against one server. It has the callers, their connections, and an [Account] of the requested and
// admitted hits of every key. It runs in intervals of two kinds:
//
//   - Closed loop ([Session.Closed]): each caller sends its next request when it has the previous
//     response. This finds the maximum throughput, but hides stalls, during which nothing is sent.
//   - Open loop ([Session.Open]): requests are due at times that do not depend on the server, and
//     latency is measured from the due time. So a stall shows in every request that was due during
//     it, and there is no coordinated omission.
//
// At the end, [Session.Finish] exhausts some keys, so that every workload tests the limit.
// [Account.Verdict] compares admitted with due hits in both directions: admitting too few also
// fails. All windows are an hour or longer, so nothing refills during a run, and the hits due are a
// plain minimum. If a key has several limits, a denied check must have spent nothing in any of
// them.
//
// Each server has a [Protocol]. HTTP uses this package's own connections, and gRPC and Redis use
// their Go clients.
//
// The generator must cost less than the server. A request is encoded once, and then only the digits
// of its keys change. Responses are scanned for two fields. Each HTTP connection belongs to one
// caller, so there is no pool or lock; gRPC connections are shared, as usual. The generator's
// remaining cost is measured and printed beside the server's.
//
// The package uses no other host's clock. Send load only to loopback and to networks that you own.
package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// A Session runs one workload against one server. Its connections and account persist across its
// intervals.
type Session struct {
	Workload *Workload
	Account  *Account
	// Leases is true if the server uses leases. It is needed for protocols whose responses have no
	// `via`.
	Leases bool

	opened  time.Time
	refills bool // see Target
	spends  bool
	callers []*caller
	seen    ViaCounts // of all finished intervals
}

// A caller is a Caller with its results in the current interval.
type caller struct {
	Caller
	cursor  cursor
	keys    []uint32
	replies []Reply
	Interval
}

// NewSession opens the callers. prefix starts every key. It must be unused, because the account
// starts empty.
func NewSession(t Target, w *Workload, prefix string, callers int) (*Session, error) {
	s := &Session{Workload: w, Account: NewAccount(w.Keys, w.Terms), opened: time.Now(), refills: t.Refills(), spends: t.Spends()}
	for i := range callers {
		c, err := t.Caller(i, w, prefix)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("open caller %d: %w", i, err)
		}
		s.callers = append(s.callers, &caller{
			Caller: c, cursor: w.cursor(i, callers), keys: make([]uint32, w.Batch), replies: make([]Reply, w.Batch),
			Interval: Interval{Latency: newLatency()},
		})
	}
	return s, nil
}

func (s *Session) Close() {
	for _, c := range s.callers {
		c.Close()
	}
}

// Verdict compares the admitted hits with those due so far. Call it between intervals.
func (s *Session) Verdict() Verdict { return s.Account.Verdict(time.Since(s.opened), s.refills) }

type Interval struct {
	Elapsed  time.Duration
	Requests uint64
	Checks   uint64
	Admitted uint64
	Failed   uint64 // checks
	Err      error  // the first error of a request without a response
	Via      ViaCounts
	Latency  *hdrhistogram.Histogram // of requests, in ns
	// Late is how far the generator itself lagged in an open loop, in ns. It is part of Latency,
	// but not caused by the server.
	Late *hdrhistogram.Histogram
	// Unsent counts the requests of an open loop that were due but never sent, because all callers
	// were busy. Their waiting time is in Latency, and their checks are in Failed.
	Unsent uint64
}

func (s Interval) Rate() float64 {
	if s.Elapsed <= 0 {
		return 0
	}
	return float64(s.Checks-s.Failed) / s.Elapsed.Seconds()
}

// newLatency returns a histogram from 1 µs to a minute, to three digits, in ns.
func newLatency() *hdrhistogram.Histogram {
	return hdrhistogram.New(int64(time.Microsecond), int64(time.Minute), 3)
}

func record(h *hdrhistogram.Histogram, d time.Duration) {
	_ = h.RecordValue(int64(min(max(d, 0), time.Minute)))
}

// runInterval runs part on every caller concurrently, and sums their results.
func (s *Session) runInterval(part func(c *caller)) Interval {
	start := time.Now()
	var wg sync.WaitGroup
	for _, c := range s.callers {
		c.Latency.Reset()
		c.Interval = Interval{Latency: c.Latency}
		wg.Go(func() { part(c) })
	}
	wg.Wait()
	t := Interval{Elapsed: time.Since(start), Latency: newLatency()}
	for _, c := range s.callers {
		t.Requests += c.Requests
		t.Checks += c.Checks
		t.Admitted += c.Admitted
		t.Failed += c.Failed
		t.Unsent += c.Unsent
		t.Err = cmp.Or(t.Err, c.Err)
		t.Latency.Merge(c.Latency)
		for i, n := range c.Via {
			t.Via[i] += n
			s.seen[i] += n
		}
	}
	return t
}

// Closed runs a closed loop for d, or until ctx is done. Every caller sends at least one request,
// even if a busy machine starts it after d has passed.
func (s *Session) Closed(ctx context.Context, d time.Duration) Interval {
	end := time.Now().Add(d)
	return s.runInterval(func(c *caller) {
		for t := time.Now(); ctx.Err() == nil; {
			c.sendNext(s.Account)
			now := time.Now()
			record(c.Latency, now.Sub(t))
			if !now.Before(end) {
				return
			}
			t = now
		}
	})
}

func (c *caller) sendNext(a *Account) {
	c.cursor.next(c.keys)
	c.send(a)
}

func (c *caller) send(a *Account) {
	c.Err = cmp.Or(c.Err, c.Check(c.keys, nil, c.replies, &c.Via))
	c.Requests++
	c.Checks += uint64(len(c.keys))
	for i, k := range c.keys {
		switch c.replies[i] {
		case Admitted:
			c.Admitted++
		case Failed:
			c.Failed++
		}
		a.Add(k, uint64(a.termsOf(k).Hits), c.replies[i])
	}
}

// Warm runs a closed loop until the workload is in its steady state: connections are open, keys are
// known (all of them, if Workload.Fill is set), and keys that should be far over their limit are.
// It takes d, or up to ten times d if keys are slow to exceed their limit.
func (s *Session) Warm(ctx context.Context, d time.Duration) error {
	if s.Workload.Fill {
		if t := s.Fill(ctx, 0, nil); t.Failed > 0 {
			return fmt.Errorf("%d of %d checks failed while checking each key once: %w",
				t.Failed, t.Checks, cmp.Or(t.Err, errUndecided))
		}
	}
	for range 10 {
		if t := s.Closed(ctx, d); t.Requests > 0 && t.Failed == t.Checks {
			return fmt.Errorf("every check failed: %w", cmp.Or(t.Err, errUndecided))
		}
		if s.Workload.seq != nil || s.allOver() {
			break
		}
	}
	return ctx.Err()
}

// Fill checks every key once, in order, at rate keys per second, or at full speed if rate is 0. The
// last batch wraps around to the first keys. If progress is not nil, it is called concurrently,
// every hundred requests, with the number of keys so far.
func (s *Session) Fill(ctx context.Context, rate float64, progress func(keys int)) Interval {
	start := time.Now()
	var next atomic.Int64
	return s.runInterval(func(c *caller) {
		for ctx.Err() == nil {
			n := int(next.Add(1))
			first := (n - 1) * len(c.keys)
			if first >= s.Workload.Keys {
				return
			}
			for i := range c.keys {
				c.keys[i] = uint32((first + i) % s.Workload.Keys)
			}
			if rate > 0 {
				time.Sleep(time.Until(start.Add(time.Duration(float64(first) / rate * 1e9))))
			}
			sent := time.Now()
			c.send(s.Account)
			record(c.Latency, time.Since(sent))
			if progress != nil && n%100 == 0 {
				progress(first + len(c.keys))
			}
		}
	})
}

// errUndecided is reported if checks failed although every request got a response.
var errUndecided = errors.New("all decisions were unavailable or full")

func (s *Session) allOver() bool {
	for k := range s.Account.keys {
		if s.Account.keys[k].requested.Load() < 2*uint64(s.Workload.TermsOf(uint32(k)).Count()) {
			return false
		}
	}
	return true
}
