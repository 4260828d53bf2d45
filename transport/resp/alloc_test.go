package resp

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// allowAll is a Checker that does not allocate once its decisions have capacity.
type allowAll struct{}

func (allowAll) Check(r *transport.Request) {
	r.Decisions = r.Decisions[:0]
	for range r.Checks {
		r.Decisions = append(r.Decisions, transport.Decision{Outcome: bucket.Outcome{Allowed: true, State: bucket.State{Limit: 16, Remaining: 15, Current: 1}}})
	}
}

// In steady state a command allocates nothing.
func TestThrottleAllocatesNothing(t *testing.T) {
	s := newSession(allowAll{}, nil)
	in := []byte(array("CL.THROTTLE", "user:42", "15", "30", "60") + array("CL.THROTTLE", "user:43", "15", "30", "60"))
	b := new(batch)
	if n := testing.AllocsPerRun(100, func() {
		b.process(s, in)
		b.clear()
	}); n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}
