package peer

import (
	"sync/atomic"

	"github.com/stint-limiter/stint/transport/internal/histogram"
)

// ClientStats counts what a pipe did. Each counter only rises. Read it at any time.
type ClientStats struct {
	Times         histogram.Histogram // until a batch was answered, or its time was over
	Batches       atomic.Uint64       // batches answered
	Checks        atomic.Uint64       // checks in batches that were sent
	Retries       atomic.Uint64       // sendings of a batch after the first
	Resends       atomic.Uint64       // repeats of a late batch or packet of mail over another connection
	Shed          atomic.Uint64       // checks that found the queue full, or too long for their deadlines
	Expired       atomic.Uint64       // checks whose deadline passed before they were answered
	Failed        atomic.Uint64       // checks that failed, sent or not
	Invalid       atomic.Uint64       // checks that no server would accept: a mistake of the node
	Late          atomic.Uint64       // answers that came after the deadline
	Leases        atomic.Uint64       // leases that arrived
	LeasesLost    atomic.Uint64       // leases among those whose check had expired
	CircuitOpened atomic.Uint64       // times that the circuit went from closed to open

	Delivered   atomic.Uint64 // packets of mail delivered
	Undelivered atomic.Uint64 // packets of mail that were lost, or may have been
}

// ServerStats counts what a server did. All but Conns and Remembered only rise.
type ServerStats struct {
	Repeats         atomic.Uint64 // batches answered from memory
	Refused         atomic.Uint64 // batches refused: each status but statusDone
	Bad             atomic.Uint64 // requests and frames that could not be read
	Unauthenticated atomic.Uint64 // requests with a wrong MAC
	Conns           atomic.Int64  // connections open now
	CachedBytes     atomic.Int64  // bytes of remembered answers now

	ControlRefused  atomic.Uint64 // packets with another status than statusDone
	MemoryExhausted atomic.Uint64 // requests and connections that were ended because there was no room (room.go)
}
