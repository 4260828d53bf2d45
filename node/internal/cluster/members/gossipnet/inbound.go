package gossipnet

import (
	"errors"
	"net"

	"github.com/stint-limiter/stint/transport/budget"
)

// Limits on inbound streams. Anyone who reaches the port can open one, and a whole message must
// arrive before it can be authenticated. So the port has a budget of connections and memory, and
// each stream has a size limit.
//
// A member whose stream is closed retries: a joining node after a second, a state exchange at the
// next interval.

const (
	// maxStream limits the bytes of one stream. The state of 1000 live members, and of 1000 that
	// died in the last half minute, is below 1 MiB: each has 100 bytes of field names, a name, an
	// address and 256 bytes of metadata.
	maxStream = 2 << 20
	// freeStream is how much a stream may receive without drawing on the memory budget: the state
	// of 50 members.
	freeStream = 24 << 10
	// memoryPerByte is how much memory one byte of a message takes while it is decrypted,
	// decompressed and decoded.
	memoryPerByte = 8
)

var (
	errStreamTooLong = errors.New("gossip stream exceeds the size limit")
	errMemoryBudget  = errors.New("too many large gossip messages at once")
)

// An inbound is a stream that another node has opened. It reserves memory for the bytes that it
// receives, until it closes. Only one goroutine may use it.
type inbound struct {
	net.Conn
	messages *budget.Share
	received int   // bytes
	reserved int64 // from messages
}

func (c *inbound) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received += n
	if c.received > freeStream {
		if !c.messages.Take(int64(n * memoryPerByte)) {
			return 0, errMemoryBudget
		}
		c.reserved += int64(n * memoryPerByte)
	}
	return n, err
}

// Close may be called more than once.
func (c *inbound) Close() error {
	c.messages.Give(c.reserved)
	c.reserved = 0
	return c.Conn.Close()
}
