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
