package frame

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
	// MaxTimes bounds the equal checks of one entry.
	MaxTimes = 1 << 16
	// MaxName bounds the bytes of a member's name.
	MaxName = 64
	// MaxStreams bounds the lanes of a pipe. The server remembers one answer for each of them.
	MaxStreams = 8
	// RelayStream is the lane of checks with Relay.
	RelayStream = MaxStreams - 1
	// MaxPacket bounds a packet of mail. The lines of a partition with 100,000 lines fit. A packet is
	// in memory as a whole, so larger ones have no advantage.
	MaxPacket = 8 << 20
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
