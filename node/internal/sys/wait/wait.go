// Package wait waits for what has no signal, and for many calls at once.
package wait

import (
	"context"
	"sync"
	"time"
)

// Until calls done again and again until it returns true. It returns false if the context ends
// before. It is for what the node has no signal for.
func Until(ctx context.Context, pause time.Duration, done func() bool) bool {
	look := time.NewTicker(pause)
	defer look.Stop()
	for !done() {
		select {
		case <-ctx.Done():
			return false
		case <-look.C:
		}
	}
	return true
}

// All calls f with 0 to n-1, for at most so many at the same time, and waits for all calls.
func All(n, most int, f func(i int)) {
	var all sync.WaitGroup
	free := make(chan struct{}, most)
	for i := range n {
		free <- struct{}{}
		all.Go(func() {
			defer func() { <-free }()
			f(i)
		})
	}
	all.Wait()
}
