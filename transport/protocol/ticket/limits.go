package ticket

import "time"

const (
	// MaxBatch is the most requests, reports or tickets in one call. Each may take a goroutine.
	MaxBatch = 256
	// maxHead is the room for the JSON in a call that has the longest body.
	maxHead = 128 << 10

	// ticketBytes is about the memory of a request that has a ticket.
	ticketBytes = 4 << 10
	// defaultMemory stands in for Config.Bodies.
	defaultMemory = 64 << 20

	// Lifetime is how long the ticket of a running request is valid after its last report. Its slots
	// last no longer (bucket.RenewedByTicket), so that they expire with it even if its owner is gone.
	Lifetime = time.Minute
	// renewEvery lets two renewals fail before a ticket expires.
	renewEvery = Lifetime / 3
	// queuedLifetime is how long a queued request keeps its turn while nobody asks for its verdict.
	queuedLifetime = 5 * time.Second

	// queueGrace is how long Begin waits for a request that was offered a queue. Most denials come
	// within it, and need no call of /v1/wait.
	queueGrace = 2 * time.Millisecond
	// maxHold is how long /v1/wait holds a call. Middleware adds new tickets to its next one.
	maxHold = 100 * time.Millisecond
	// pollEvery is how often /v1/wait asks another node for a verdict.
	pollEvery = 20 * time.Millisecond

	// offerTimeout is how long a peer may take to adopt all running requests, and handOverTimeout how long all may.
	offerTimeout    = time.Second
	handOverTimeout = 2 * offerTimeout

	// relayEvery is the least time between two queries to one owner. Each query takes a connection,
	// and the closed ones must not use up the ephemeral ports.
	relayEvery = 5 * time.Millisecond
	// maxRelayedReports and maxRelayedBytes bound one query.
	maxRelayedReports = 4 * MaxBatch
	maxRelayedBytes   = 4 << 20
)
