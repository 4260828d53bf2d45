package httpserver

import "runtime"

// A yieldQueue keeps large requests from starving small ones. Go runs goroutines roughly in the
// order in which they become runnable, so a health check could wait for seconds behind thousands of
// large requests. These block here instead, and only a few at a time enter the run queue.
type yieldQueue chan struct{}

// wait yields to the goroutines that are already runnable.
func (t yieldQueue) wait() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
