// Package wait polls conditions, and waits for concurrent calls.
package wait

import (
	"context"
	"sync"
	"time"
)

// Until polls done until it returns true. It returns false if the context ends first. Use it only
// for conditions that have no signal.
func Until(ctx context.Context, interval time.Duration, done func() bool) bool {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
	}
	return true
}

// Next fires at the next multiple of interval on the wall clock. Periodic tasks that use it share their
// wake-ups, which cost an idle process more than the tasks do. Do not use it for a task that calls other
// nodes, because all nodes would call at once.
func Next(interval time.Duration) <-chan time.Time {
	now := time.Now()
	const slew = time.Millisecond // by the wall clock, the previous timer may have fired a little early
	return time.After(now.Add(slew).Truncate(interval).Add(interval).Sub(now))
}

// Every calls f at each Next(interval), until done is closed.
func Every(done <-chan struct{}, interval time.Duration, f func()) {
	for {
		select {
		case <-done:
			return
		case <-Next(interval):
			f()
		}
	}
}

// All calls f with 0 to n-1, with at most `concurrency` calls at a time, and waits for all of them.
func All(n, concurrency int, f func(i int)) {
	var all sync.WaitGroup
	free := make(chan struct{}, concurrency)
	for i := range n {
		free <- struct{}{}
		all.Go(func() {
			defer func() { <-free }()
			f(i)
		})
	}
	all.Wait()
}
