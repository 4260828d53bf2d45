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
	Poisson bool    // exponentially distributed gaps with mean 1/Rate, instead of constant ones
	Seed    uint64

	// Sleep replaces preciseSleep if it is not nil. A test in simulated time passes time.Sleep.
	Sleep func(time.Duration)
}

// preciseSleep is accurate to a few microseconds, but may return early. Go's timers wait in epoll,
// whose resolution is a millisecond on an idle process. That is too coarse for a request every 30
// µs.
func preciseSleep(d time.Duration) {
	t := unix.NsecToTimeval(d.Nanoseconds())
	_, _ = unix.Select(0, nil, nil, nil, &t)
}

// Sleep waits for d, or until ctx is done.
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

// drain is how long after the last arrival callers may keep sending overdue requests.
const drain = 5 * time.Second

// Open runs an open loop for d, or until ctx is done. Callers take requests in the order in which
// they are due, and latency is measured from the due time. If all callers are waiting for
// responses, further requests are late, and their latency shows it.
//
// One goroutine sleeps until each arrival and queues its due time. The queue has capacity for the
// whole interval, so it never blocks. At the end that goroutine closes the queue, and callers
// continue until it is empty or drain has passed. The rest is counted as unsent.
func (s *Session) Open(ctx context.Context, d time.Duration, a Arrivals) Interval {
	late := newLatency()
	// Poisson arrivals may exceed Rate × d, but practically never by six standard deviations.
	mean := a.Rate * d.Seconds()
	queue := make(chan time.Time, int(mean+6*math.Sqrt(mean))+16)
	start := time.Now()
	var clock sync.WaitGroup
	clock.Go(func() {
		defer close(queue)
		a.send(ctx, start, start.Add(d), queue, func(by time.Duration) { record(late, by) })
	})
	t := s.runInterval(func(c *caller) {
		for due := range queue {
			if time.Since(start) > d+drain || ctx.Err() != nil {
				c.Unsent++
			} else {
				c.sendNext(s.Account)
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

// send queues each due time between start and end when it arrives.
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
