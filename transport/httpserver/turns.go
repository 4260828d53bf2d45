package httpserver

import "runtime"

// Go runs goroutines in the order in which they became ready. If thousands of clients send large
// requests at once, thousands of goroutines are ready, and whoever asks for the node's health waits
// for them all: seconds. So a large request first queues here, where it is not ready, and only a
// few at a time queue for a processor.
type yieldQueue chan struct{}

// wait returns when everything has run that was ready before.
func (t yieldQueue) wait() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
