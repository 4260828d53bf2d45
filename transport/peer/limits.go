package peer

import (
	"time"

	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// Limits of the wire. Both ends check them. Each has a test.
const (
	// maxResponseBody bounds the body of the response to a batch or a packet of mail.
	maxResponseBody = frame.MaxResponse + seal.Overhead
	// checkStreams is how many lanes there are for all other checks.
	checkStreams = frame.MaxStreams - 1
	// maxControlFrame bounds the body of a request with a packet.
	maxControlFrame = MaxPacket + frame.HeaderSize + MaxName + seal.Overhead
	// smallBody is the size up to which a member's request takes nothing of ServerConfig.Messages.
	smallBody = 64 << 10
	// MaxQuery bounds the body of a query, and the body of its answer. Pushed policies are the
	// largest. Releases up to cdada140 accept 3 MiB.
	MaxQuery = 12 << 20
)

// Timers. Those of the state machine (package hold) are chosen to fit BatchTimeout and CircuitOpen.
const (
	// BatchTimeout is how long a batch waits for its answer, in addition to the round-trip time.
	// Then its checks fail.
	BatchTimeout = 100 * time.Millisecond
	// finalReadTimeout is how long send looks for an answer that did not come in time. The answer may
	// have come while this process did not run.
	finalReadTimeout = time.Millisecond
	// CircuitOpen is how long checks fail at once after the member did not answer.
	CircuitOpen = 300 * time.Millisecond
	// ControlTimeout is how long an urgent packet of mail waits for its answer. A bulk packet waits
	// bulkAttempts times as long.
	ControlTimeout = 100 * time.Millisecond
	bulkAttempts   = 20
	// sweepGap is the least time between two sweeps of a lane. An expired check is answered at most
	// so much after its deadline.
	sweepGap = 4 * time.Millisecond
	// maxTries bounds how often a batch is sent, in case a member closes each connection at once.
	maxTries = 8
)

// The paths of the three kinds of requests. Sealed ones have another version in them (guard.go).
const (
	BatchPath   = "/peer/v1/batch"
	QueryPath   = "/peer/v1/control"
	ControlPath = "/peer/v1/mail"
)
