package lifecycle

import (
	"context"
	"errors"
	"time"
)

// A Shutdown has the time that the parts of a stopping node share. Only the goroutine that stops them may use it.
type Shutdown struct {
	Began time.Time
	// Drain is how long the node still accepts clients.
	Drain time.Duration

	deadline   time.Time
	ctx        context.Context // ends at deadline
	cancels    []context.CancelFunc
	background []*job
}

// A job is a call of Shutdown.Go.
type job struct {
	done chan struct{}
	err  error // valid once done is closed
}

// NewShutdown begins a shutdown that should end within the timeout. Pass it to [List.Stop].
func NewShutdown(timeout, drain time.Duration) *Shutdown {
	s := &Shutdown{Began: time.Now(), Drain: drain}
	s.SetDeadline(s.Began.Add(timeout))
	return s
}

// Context returns a context that ends at the present deadline.
func (s *Shutdown) Context() context.Context { return s.ctx }

// Within returns a context for a step that may take only a share of the time. It ends at the deadline at the latest.
func (s *Shutdown) Within(share time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.ctx, share)
	s.cancels = append(s.cancels, cancel)
	return ctx
}

// Deadline returns when the shutdown should end.
func (s *Shutdown) Deadline() time.Time { return s.deadline }

// SetDeadline gives the following parts new time, also if the previous deadline has passed. A part calls it after a delay
// that must not be at their expense. Contexts that were returned before keep their deadline.
func (s *Shutdown) SetDeadline(deadline time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	s.deadline, s.ctx = deadline, ctx
	s.cancels = append(s.cancels, cancel)
}

// Go runs work beside the following parts, so that a slow disk does not use up their time. The work must give up by
// itself. Its error becomes part of that of [List.Stop], which waits for it.
func (s *Shutdown) Go(work func() error) {
	j := &job{done: make(chan struct{})}
	s.background = append(s.background, j)
	go func() {
		defer close(j.done)
		j.err = work()
	}()
}

// Wait waits for all work that was passed to Go, and returns its errors.
func (s *Shutdown) Wait() error {
	var errs []error
	for _, j := range s.background {
		<-j.done
		errs = append(errs, j.err)
	}
	return errors.Join(errs...)
}

func (s *Shutdown) release() {
	for _, cancel := range s.cancels {
		cancel()
	}
}
