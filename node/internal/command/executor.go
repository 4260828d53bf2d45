package command

import (
	"log/slog"

	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
)

// An Executor carries out one command.
type Executor struct {
	*State
	Writer Writer
	// EndPauses ends the pause of each key.
	EndPauses func(keys []string) []transport.Decision
	Log       *slog.Logger
}

// A Writer changes the records and the counters of the cluster.
type Writer interface {
	// Put stores an override, a block or a shadow mode, and sends it to all members. Write does so for any other record.
	Put(r overrides.Record) (state.Receipt, error)
	Write(v replica.Value) (state.Receipt, error)
	// Reset resets counters, and frees concurrency slots. Each peek has a key and one limit. It returns
	// the peeks whose holder did not respond.
	Reset(peeks []transport.Check) (missed []transport.Check)
	// EndLockouts is like Reset, but leaves what was spent.
	EndLockouts(peeks []transport.Check) (missed []transport.Check)
}
