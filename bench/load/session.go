// Package load asks rate limiters many questions and keeps account of the answers.
//
// A [Workload] says which keys are asked for, under which limit, how many to a request. A [Session]
// is one workload against one server: its callers with their connections, and an [Account] of what
// was asked and admitted for every key, from the first check to the last. It is driven in
// stretches:
//
//   - closed loop ([Session.Closed]): every caller sends its next request when it has the answer to
//     the last. It finds the most that the server does, and is kind to a server that stalls: while
//     it stalls nobody asks;
//   - open loop ([Session.Open]): requests are due at moments that do not depend on the server, and
//     a request's latency runs from the moment it was due, not from when a caller was free to send
//     it. So a stall of a second is seen by all that were due in it, and there is no coordinated
//     omission.
//
// At the end [Session.Finish] brings some keys to their limit, so that every workload shows whether
// the limit holds, and [Account.Verdict] compares admitted with due, both ways: a limiter that
// admits too little fails too. All limits here are per hour and more, so nothing that was spent
// comes back during a run, and due is a plain minimum. Where a key has several limits, those that
// do not deny are looked at in the end: a denied check must have spent nothing in them.
//
// Servers differ in their [Protocol], which opens connections to them: its own ones for HTTP, and
// those of Go clients for gRPC and Redis.
//
// The generator must cost less than what it measures. A protocol's own library encodes a request
// once, and then only the digits of its keys change; answers are scanned for two fields; a
// connection of HTTP belongs to one caller, so there is no pool and no lock. Callers share those of
// gRPC, as its clients do. What the generator costs all the same is measured and printed beside the
// server's.
//
// What it does not do: other hosts' clocks. Load is for loopback and for networks that you own.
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

// A Session is one workload against one server, from its first check to the verdict. Connections
// and the account last as long as the session; stretches come one after another.
type Session struct {
	Workload *Workload
	Account  *Account
	// Lends says that the server's nodes lend each other hits. It is for servers whose answers do
	// not say where they come from.
	Lends bool

	opened  time.Time
	refills bool // see Target
	spends  bool
	callers []*caller
	seen    Shares // of all stretches that have ended
}

// A caller is one of the session's callers and what it has seen in the present stretch.
type caller struct {
	Caller
	cursor  cursor
	keys    []uint32
	replies []Reply
	Stretch
}

// NewSession opens so many callers. Prefix begins every key; it must be new, for the account begins
// empty.
func NewSession(t Target, w *Workload, prefix string, callers int) (*Session, error) {
	s := &Session{Workload: w, Account: NewAccount(w.Keys, w.Terms), opened: time.Now(), refills: t.Refills(), spends: t.Spends()}
	for i := range callers {
		c, err := t.Caller(i, w, prefix)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("open caller %d: %w", i, err)
		}
		s.callers = append(s.callers, &caller{
			Caller: c, cursor: w.cursor(i, callers), keys: make([]uint32, w.Batch), replies: make([]Reply, w.Batch), Stretch: Stretch{Latency: newLatency()},
		})
	}
	return s, nil
}

func (s *Session) Close() {
	for _, c := range s.callers {
		c.Close()
	}
}

// Verdict compares what was admitted with what was due so far. It is for between stretches.
func (s *Session) Verdict() Verdict { return s.Account.Verdict(time.Since(s.opened), s.refills) }

type Stretch struct {
	Elapsed  time.Duration
	Requests uint64
	Checks   uint64
	Admitted uint64
	Failed   uint64 // checks
	Err      error  // the first of those that failed without an answer
	Via      Shares
	Latency  *hdrhistogram.Histogram // of requests, in ns
	// Late, in open loop, is by how much the generator itself was behind when it handed a request
	// to its callers, in ns. It is part of Latency and not the server's doing.
	Late *hdrhistogram.Histogram
	// Unsent, in open loop, is how many requests were due and never sent, because every caller
	// still waited for an answer. They are in Latency with the time that they had waited, and their
	// checks in Failed.
	Unsent uint64
}

func (s Stretch) Rate() float64 {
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
	h.RecordValue(int64(min(max(d, 0), time.Minute)))
}

// stretch has each caller do its part, and adds up what they have seen.
func (s *Session) stretch(part func(c *caller)) Stretch {
	start := time.Now()
	var wg sync.WaitGroup
	for _, c := range s.callers {
		c.Latency.Reset()
		c.Stretch = Stretch{Latency: c.Latency}
		wg.Go(func() { part(c) })
	}
	wg.Wait()
	t := Stretch{Elapsed: time.Since(start), Latency: newLatency()}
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

// Closed runs a closed loop for d, or until ctx ends: every caller sends its next request when it
// has its answer. Every caller sends at least one request, even if a busy machine starts it after d
// has passed.
func (s *Session) Closed(ctx context.Context, d time.Duration) Stretch {
	end := time.Now().Add(d)
	return s.stretch(func(c *caller) {
		for t := time.Now(); ctx.Err() == nil; {
			c.ask(s.Account)
			now := time.Now()
			record(c.Latency, now.Sub(t))
			if !now.Before(end) {
				return
			}
			t = now
		}
	})
}

func (c *caller) ask(a *Account) {
	c.cursor.next(c.keys)
	c.askFor(a)
}

func (c *caller) askFor(a *Account) {
	c.Err = cmp.Or(c.Err, c.Ask(c.keys, nil, c.replies, &c.Via))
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

// Warm runs a closed loop until the workload is what its name says: connections are open, keys were
// seen (each one, where their number was asked for), and callers that are to be far over their
// limit are. It takes d, and for callers that are slow to get over up to ten times d.
func (s *Session) Warm(ctx context.Context, d time.Duration) error {
	if s.Workload.Fill {
		if t := s.Fill(ctx, 0, nil); t.Failed > 0 {
			return fmt.Errorf("%d of %d checks failed while each key was asked for once: %w", t.Failed, t.Checks, cmp.Or(t.Err, errUndecided))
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

// Fill asks for every key once, in their order, so many a second if rate is not 0, else as fast as
// all callers can; the last request goes on with the first keys. Every hundred requests it says how
// many keys were asked for, unless say is nil; several goroutines may call it.
func (s *Session) Fill(ctx context.Context, rate float64, say func(keys int)) Stretch {
	start := time.Now()
	var next atomic.Int64
	return s.stretch(func(c *caller) {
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
			c.askFor(s.Account)
			record(c.Latency, time.Since(sent))
			if say != nil && n%100 == 0 {
				say(first + len(c.keys))
			}
		}
	})
}

// errUndecided stands for the error that there is not where every check was answered.
var errUndecided = errors.New("all were answered as unavailable or full")

func (s *Session) allOver() bool {
	for k := range s.Account.keys {
		if s.Account.keys[k].asked.Load() < 2*uint64(s.Workload.TermsOf(uint32(k)).Count()) {
			return false
		}
	}
	return true
}
