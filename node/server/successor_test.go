package server

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/lifecycle"
)

func TestASuccessorOutwaitsALongDrain(t *testing.T) {
	for _, isProxy := range []bool{true, false} {
		simulate(t, func(t *testing.T) {
			c := withAllParts(t)
			if !isProxy {
				c.Proxy, c.AccessLog = nil, ""
			}
			old := mustStartChanged(t, c, func(*lifecycle.Part) {})
			allowed(t, old, "ann", "1/24h")
			var stop sync.WaitGroup
			defer stop.Wait()
			stop.Go(func() {
				time.Sleep(signalDelay / 2)
				old.Stop(20 * time.Second)
			})
			successor := mustStartChanged(t, c, func(*lifecycle.Part) {})
			defer successor.Close()
			if allowed(t, successor, "ann", "1/24h") {
				t.Error("the successor lacks a counter")
			}
		})
	}
}

func TestAProxyThatIsStartedTwiceFailsAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := withAllParts(t)
		defer mustStartChanged(t, c, func(*lifecycle.Part) {}).Close()
		began := time.Now()
		_, err := Start(c)
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "--listen") || took >= 2*signalDelay {
			t.Errorf("the second Start() = %v after %v, want an error that names --listen at once", err, took)
		}
	})
}

func TestASecondSignalEndsASlowHandoff(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const signalAfter = time.Minute
		c := withAllParts(t)
		c.InterruptWait = func() (context.Context, context.CancelFunc) { return context.WithTimeout(t.Context(), signalAfter) }
		s := mustStartChanged(t, c, func(*lifecycle.Part) {})
		defer s.Close()
		stop := lifecycle.NewShutdown(DefaultLeaveTimeout, 0)
		s.overtime.beginWaiting(stop)
		s.overtime.prolongHandoff(stop, func() (int64, bool) { return 1, true })
		if took := time.Since(stop.Began); took.Round(time.Second) != signalAfter {
			t.Errorf("the handoff was prolonged by %v, want the %v until the signal", took, signalAfter)
		}
	})
}
