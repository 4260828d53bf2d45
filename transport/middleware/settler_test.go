package middleware

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door/doortest"
)

// While no node answers, requests go on ending, also in the moment in which the settler asks for
// those before.
func TestSettlementsThatWaitAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nobody := doortest.New()
		s := &settler{checker: nobody}
		nobody.Forget, nobody.Answer = true, func(k *transport.Check, d *transport.Decision) {
			doortest.Nobody(true)(k, d)
			s.add(make([]transport.Check, 1))
		}
		s.add(make([]transport.Check, maxPendingSettlements))
		for range 10 {
			time.Sleep(retryAfter + time.Millisecond)
			s.add(make([]transport.Check, 1))
		}
		s.mu.Lock()
		if len(s.pending) > maxPendingSettlements+transport.MaxChecks {
			t.Errorf("%d settlements wait", len(s.pending))
		}
		s.pending = nil
		s.mu.Unlock()
		time.Sleep(retryAfter) // the settler ends
	})
}
