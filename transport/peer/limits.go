package peer

import "time"

// Limits of the wire. Both ends check them. Each has a test.
const (
	// MaxEntries bounds the entries of a batch, and so how long one batch keeps a lane busy.
	MaxEntries = 4096
	// MaxBatch bounds the bytes of a batch, and so what a connection makes the server hold.
	MaxBatch = 256 << 10
	// MaxResponse bounds the bytes of the answer to a batch. No batch within the two limits above has
	// a longer one.
	MaxResponse = 1 << 20
	// maxResponseBody bounds the body of the response to a batch or a packet of mail.
	maxResponseBody = MaxResponse + Overhead
	// MaxTimes bounds the equal checks of one entry.
	MaxTimes = 1 << 16
	// MaxName bounds the bytes of a member's name.
	MaxName = 64
	// MaxStreams bounds the lanes of a pipe. The server remembers one answer for each of them.
	MaxStreams = 8
	// RelayStream is the lane of checks with Relay.
	RelayStream = MaxStreams - 1
	// checkStreams is how many lanes there are for all other checks.
	checkStreams = MaxStreams - 1
	// MaxPacket bounds a packet of mail. The lines of a partition with 100,000 lines fit. A packet is
	// in memory as a whole, so larger ones have no advantage.
	MaxPacket = 8 << 20
	// maxControlFrame bounds the body of a request with a packet.
	maxControlFrame = MaxPacket + HeaderSize + MaxName + Overhead
	// smallBody is the size up to which a member's request takes nothing of ServerConfig.Messages.
	smallBody = 64 << 10
	// MaxQuery bounds the body of a query, and the body of its answer. Pushed policies are the
	// largest. Releases up to cdada140 accept 3 MiB.
	MaxQuery = 12 << 20
	// MaxHead bounds the head of an HTTP request or answer. Those of members have about 100 bytes.
	MaxHead = 4096
	// MaxDuration bounds the durations in an answer. The longest window is 366 days.
	MaxDuration = 367 * 24 * time.Hour
	// MaxLease is the most hits that a check can get as a lease: the largest power of two that fits
	// into the count of a limit.
	MaxLease = 1 << (maxLeaseByte - 1)
	// MaxLeaseTTL bounds the TTL of a lease. Holders lend for about 100 ms. With a much longer TTL,
	// hits would be handed out after the part of the window in which they were spent.
	MaxLeaseTTL = time.Second
	// MaxTimeLeft is the longest time left that an entry can name, in milliseconds: about 65 s. Callers
	// wait 10 s at most.
	MaxTimeLeft = 1<<16 - 1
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
