package gate

import (
	"io"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/policy"
)

// These bodies stand for those that another process has.

// A LongBody stands for a body that is too long to send. It has no end, and is in no format that
// policies read. So its fields are unreadable, and its size is settled afterwards.
type LongBody struct{}

// Open implements policy.Stream.
func (LongBody) Open() io.Reader { return LongBody{} }

func (LongBody) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// An UnsentBody is a body that can still be asked for. It notes whether a policy wants it.
type UnsentBody struct {
	Size     int64 // -1: not known
	isWanted bool
}

// Length lets policies recognize a large body without reading it.
func (b *UnsentBody) Length() int64 { return b.Size }

// Open implements policy.Stream.
func (b *UnsentBody) Open() io.Reader {
	b.isWanted = true
	return policy.CutBody.Open()
}

// Unread implements admission.Call.Unread.
func (b *UnsentBody) Unread() *transport.Problem {
	if b.isWanted {
		return &admission.BodyRequired
	}
	return nil
}
