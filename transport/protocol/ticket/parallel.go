package ticket

import (
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
)

// inParallel calls f for each index, and waits. A call that blocks holds up no other. A panic is repeated on the
// caller's goroutine, where the server recovers it.
func inParallel(n int, f func(i int)) {
	if n == 1 {
		f(0)
		return
	}
	panics := make([]string, n)
	call := func(i int) {
		defer func() {
			if p := recover(); p != nil {
				panics[i] = fmt.Sprintf("%v\n%s", p, debug.Stack())
			}
		}()
		f(i)
	}
	// A new goroutine must grow its stack, which takes as long as a local decision. So each goes on to further indexes,
	// and keeps a spare ready that takes over if it blocks.
	var all sync.WaitGroup
	var taken atomic.Int64
	var hasSpare atomic.Bool
	var work func()
	work = func() {
		for i := int(taken.Add(1)) - 1; i < n; i = int(taken.Add(1)) - 1 {
			if i+1 < n && hasSpare.CompareAndSwap(false, true) {
				all.Go(func() {
					hasSpare.Store(false)
					work()
				})
			}
			call(i)
		}
	}
	work()
	all.Wait()
	if i := slices.IndexFunc(panics, func(p string) bool { return p != "" }); i >= 0 {
		panic(panics[i])
	}
}
