package facts

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

const forgottenKind = "member-forgotten"

// A Forgotten says that an operator knows of the loss of the member that is its key.
type Forgotten struct{ replica.Header }

// NewForgotten returns a record that lasts as long as the loss would be reported.
func NewForgotten(member string, until time.Time) *Forgotten {
	return &Forgotten{Kind: forgottenKind, Key: member, Expires: until.UnixMilli()}
}

// ForgottenAt returns when an operator has last removed a member, or zero.
func (f Facts) ForgottenAt(member string) time.Time {
	if e := f.get(forgottenKind, member); e != nil {
		return time.UnixMilli(e.Stamp)
	}
	return time.Time{}
}
