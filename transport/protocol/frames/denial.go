package frames

import (
	"time"

	"github.com/stint-limiter/stint/transport"
)

// CloseForBlock returns the Close for a caller that an operator has blocked.
func CloseForBlock() Close { return NewClose(PolicyViolation, "the caller is blocked", 0) }

// CloseFor returns the Close for a message that was not allowed. d is the decision of the limit by.
// Both are nil if no limit has denied the message, because Stint could not decide.
func CloseFor(d *transport.Decision, by *transport.Limit) Close {
	switch {
	case d == nil:
		return NewClose(TryAgainLater, "the rate limiter is temporarily unavailable", time.Second)
	case !d.Blocked && by.Text == transport.UnreadableCost:
		return NewClose(PolicyViolation, "the cost of the message cannot be read", 0)
	case d.Blocked || by.IsBlock():
		return CloseForBlock()
	case d.Never:
		return NewClose(PolicyViolation, "the message costs more than the rate limit allows", 0)
	}
	return NewClose(PolicyViolation, "rate limit exceeded", max(d.Retry, 1))
}
