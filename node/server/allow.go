package server

import (
	"sync"

	"github.com/stint-limiter/stint/transport"
)

// An allowCall is the memory of one call of Allow. It is pooled, so that Allow does not allocate.
type allowCall struct {
	request  transport.Request
	check    [1]transport.Check
	decision [1]transport.Decision
}

var allowCalls = sync.Pool{New: func() any { return new(allowCall) }}

// Allow checks one hit for key against all the limits, and spends it only if they all allow it. It
// returns an error for an invalid key or limit. If no node can decide, the decision follows
// Config.FailureMode, and its Via field says so.
func (s *Server) Allow(key string, limits ...string) (transport.Decision, error) {
	parsed, err := s.limits.LimitsOf(limits)
	if err != nil {
		return transport.Decision{}, err
	}
	if len(key) > transport.MaxKey { // the pool must not retain oversized buffers
		return transport.Decision{}, transport.ValidKey([]byte(key))
	}
	call := allowCalls.Get().(*allowCall)
	defer allowCalls.Put(call)
	c := &call.check[0]
	*c = transport.Check{Key: append(c.Key[:0], key...), Limits: parsed, Hits: 1}
	if err := c.Valid(); err != nil {
		return transport.Decision{}, err
	}
	call.decision[0] = transport.Decision{}
	call.request = transport.Request{Checks: call.check[:], Decisions: call.decision[:]}
	s.Check(&call.request)
	return call.request.Decisions[0], nil
}
