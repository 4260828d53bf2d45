package members

import (
	"errors"
	"net"

	"github.com/stint-limiter/stint/transport/budget"
)

// Limits on inbound streams. Whoever reaches the port can open them, and a whole message has to
// arrive before its secret can be checked. Hence the port has shares of the node's connections and
// memory, and each stream may send only so much.
//
// A member whose stream is closed tries again: a node that joins after a second, an exchange of
// state at the next interval.

const (
	// maxStream limits the bytes of one stream. The state of 1000 live members, and of 1000 that
	// died in the last half minute, is below 1 MiB: each has 100 bytes of field names, a name, an
	// address and 256 bytes of metadata.
	maxStream = 2 << 20
	// freeStream is how much a stream may bring without a part of Config.Messages: the state of 50
	// members.
	freeStream = 24 << 10
	// memoryPerByte is how much memory a byte of a message takes while the message is decrypted, inflated
	// and read.
	memoryPerByte = 8
)

var (
	errStreamTooLong = errors.New("gossip stream exceeds the size limit")
	errMemoryBudget  = errors.New("too many large gossip messages at once")
)

// An inbound is a stream that another node has opened. It takes memory for what has come, until it
// closes. Only one goroutine may use it.
type inbound struct {
	net.Conn
	messages *budget.Share
	received int   // bytes
	reserved int64 // of messages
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
