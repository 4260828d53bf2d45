package bridge

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// Messages is the part of [Policy] for rules with `per: message`.
type Messages interface {
	// MessageRules returns the names of the rules with `per: message`.
	MessageRules() (names []string)

	// MayLimitMessages reports whether such a rule matches the path of a request. It ignores conditions
	// and exemptions, because they can change while the request's stream is open.
	MayLimitMessages(r *request.Request) bool

	// PlanMessage is Policy.Plan for the current message of the stream that r has opened. plan is a
	// *policy.Plan. It is faster if it was last used for the same stream.
	PlanMessage(r *request.Request, s *Stream, now bucket.Instant, plan any) error
}

// A Stream is what the policies know of a WebSocket or a gRPC stream, beside the request that opened it.
type Stream struct {
	OpenedAt bucket.Instant

	// Size is the bytes of the current message, up to the end of its current frame.
	Size int64
	// IsFragment says that this frame is not the message's first. SizeBefore is then the previous Size.
	IsFragment bool
	SizeBefore int64

	// Claims must not be nil. PlanMessage keeps the payload of the request's valid token there, by the
	// name of the policy.
	Claims map[string][]byte
}
