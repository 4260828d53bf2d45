package server

import (
	"github.com/stint-limiter/stint/transport"
)

var _ transport.Blocker = steered{}

// Blocks implements transport.Blocker.
func (s steered) Blocks(checks []transport.Check) bool {
	return s.blocks(checks) != nil
}
