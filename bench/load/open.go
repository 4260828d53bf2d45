package load

import (
	"context"
	"math"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Arrivals say when requests are due. They do not depend on the server.
type Arrivals struct {
	Rate    float64 // requests per second, > 0
	Poisson bool    // gaps as chance has them, with 1/Rate as their mean; else all are 1/Rate
	Seed    uint64

	// Sleep waits for about so long; nil is preciseSleep. A test in fake time passes time.Sleep.
	Sleep func(time.Duration)
}

// preciseSleep ends within some microseconds of its time. Go's own timers wait in epoll, whose
// grain is a millisecond when nothing else happens: too coarse for requests that are due every 30
// µs. It may end early.
func preciseSleep(d time.Duration) {
	t := unix.NsecToTimeval(d.Nanoseconds())
	unix.Select(0, nil, nil, nil, &t)
}

// Sleep waits for so long, or until ctx ends.
func Sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func (a Arrivals) gaps() func() time.Duration {
	mean := float64(time.Second) / a.Rate
	if a.Poisson {
		r := rand.New(rand.NewPCG(a.Seed, 2))
		return func() time.Duration { return time.Duration(r.ExpFloat64() * mean) }
	}
	// Summed as a float, so that a mean of 33333.3 ns is not 33333.
	var sum float64
	return func() time.Duration {
		last := time.Duration(sum)
		sum += mean
		return time.Duration(sum) - last
	}
}

// drain is how long after the last arrival callers may go on with what was due and not sent.
const drain = 5 * time.Second

// Open runs an open loop for d, or until ctx ends. Requests become due at the moments that arrivals
// say; the callers take them in that order, and each request's latency runs from the moment it was
// due. The callers bound how many are under way: if all of them wait for answers, what is due
// meanwhile is late, and its latency says so.
//
// The sequence: one goroutine, the clock, sleeps until the next arrival and puts its moment into a
// queue that has room for all of the stretch, so that it never waits for a caller; a caller takes a
// moment, sends, and enters the time from that moment to the answer. When the stretch is over the
// clock closes the queue, and the callers go on until it is empty, or until drain has passed; what
// is left then was never sent and is counted.
func (s *Session) Open(ctx context.Context, d time.Duration, a Arrivals) Stretch {
	late := newLatency()
	// Poisson arrivals may be more than Rate × d: by six times the standard deviation practically
	// never.
	mean := a.Rate * d.Seconds()
	queue := make(chan time.Time, int(mean+6*math.Sqrt(mean))+16)
	start := time.Now()
	var clock sync.WaitGroup
	clock.Go(func() {
		defer close(queue)
		a.send(ctx, start, start.Add(d), queue, func(by time.Duration) { record(late, by) })
	})
	t := s.stretch(func(c *caller) {
		for due := range queue {
			if time.Since(start) > d+drain || ctx.Err() != nil {
				c.Unsent++
			} else {
				c.ask(s.Account)
			}
			record(c.Latency, time.Since(due))
		}
	})
	clock.Wait()
	t.Late = late
	t.Checks += t.Unsent * uint64(s.Workload.Batch)
	t.Failed += t.Unsent * uint64(s.Workload.Batch)
	return t
}

// send puts the moments from start to end into the queue, each when it has come.
func (a Arrivals) send(ctx context.Context, start, end time.Time, queue chan<- time.Time, late func(by time.Duration)) {
	sleep := a.Sleep
	if sleep == nil {
		runtime.LockOSThread() // it sleeps in the kernel
		defer runtime.UnlockOSThread()
		sleep = preciseSleep
	}
	gap := a.gaps()
	for due := start.Add(gap()); due.Before(end) && ctx.Err() == nil; due = due.Add(gap()) {
		for time.Until(due) > 0 {
			sleep(time.Until(due))
		}
		late(time.Since(due))
		select {
		case queue <- due:
		case <-ctx.Done():
		}
	}
}
