package grpcserver

import (
	"context"
	"fmt"
	"time"
)

// quiet is how long no call may be under way before Shutdown ends the connections that are still open.
const quiet = 500 * time.Millisecond

// Shutdown accepts no more connections, tells all callers to use another node (GOAWAY), and answers the calls that have arrived. Callers send
// what came too late again elsewhere, because gRPC tells them that it was not looked at. So no call is lost, and the server needs no time before
// in which it says goodbye. Shutdown returns nil when all calls are answered, or the error of ctx if that is done before.
func (s *Server) Shutdown(ctx context.Context) error {
	s.end.Do(func() { close(s.ending) })
	if l := s.listener.Load(); l != nil {
		l.Close()
		<-s.served // the last connections are accepted
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.grpc.GracefulStop()
	}()
	// A caller may keep a stream of the reflection service open for ever, and a caller that is gone answers no GOAWAY.
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for last := time.Now(); time.Since(last) < quiet; {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
			err := fmt.Errorf("wait for %d gRPC calls to finish: %w", s.calls.Load(), ctx.Err())
			s.grpc.Stop()
			return err
		case <-look.C:
			if s.calls.Load() > 0 {
				last = time.Now()
			}
		}
	}
	s.grpc.Stop()
	return nil
}
