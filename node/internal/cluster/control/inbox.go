package control

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/transport/peer"
)

// ErrInboxFull is wrapped by the error of Deliver if too much mail waits for the node's loop.
var ErrInboxFull = errors.New("mail: inbox is full")

const (
	// maxInboxBytes bounds the mail that waits for the loop in each lane, in bytes, from all members
	// together. All members may answer one HolderQuery about every partition at once.
	maxInboxBytes = 64 << 20

	// takeItems and takeBytes bound what one Take returns, so that the loop looks at its clock in
	// between.
	takeItems = 256
	takeBytes = 256 << 10
)

// A Delivery is a message that has arrived.
type Delivery struct {
	From    string // the sender's name
	StartID uint64 // the sender's start ID
	Message hold.Message
	size    int64 // about what it takes in memory
}

// An Inbox brings the mail of many connections to one loop. Any goroutine may call Deliver and
// Ready. Only the loop may call Take, RecycleCopies and Clear.
type Inbox struct {
	partitions int
	stats      *Stats
	ready      chan struct{} // has room for one: full if the loop is to call Take
	// bytes has, by lane, the size in memory of the messages that wait or are being read. A message
	// is charged when it is read, and not when its packet is queued. So many connections together
	// cannot fill the memory before one packet is queued.
	bytes [2]atomic.Int64

	mu      sync.Mutex    // protects arrived
	arrived [2][]Delivery // by lane

	// The following belong to the loop, which takes all that has arrived in a lane at once, and
	// handles it piece by piece.

	streams [2][]Delivery // what is left of it
	memory  [2][]Delivery // all of it
	taken   []Delivery    // what the last Take returned
}

// deliveryPool has memory for the messages of a packet, by lane.
var deliveryPool = sync.Pool{New: func() any { return new([2][]Delivery) }}

// NewInbox returns an empty inbox. Its messages are about partitions below the given number.
func NewInbox(partitions int, stats *Stats) *Inbox {
	return &Inbox{partitions: partitions, stats: stats, ready: make(chan struct{}, 1)}
}

// Deliver reads a packet of a member and queues all its messages. On an error it queues none of
// them. It works in the caller's goroutine, and keeps nothing of the packet. The error wraps
// ErrUnreadable or ErrInboxFull.
func (in *Inbox) Deliver(from peer.Member, packet []byte) error {
	arrived := deliveryPool.Get().(*[2][]Delivery)
	defer func() {
		arrived[0], arrived[1] = reuse(arrived[0]), reuse(arrived[1])
		deliveryPool.Put(arrived)
	}()
	var charged [2]int64 // for them, by lane
	var t kindCounts
	err := readPacket(packet, in.partitions, func(kind Kind, m hold.Message, fields int) error {
		stream, size := kind.stream(), int64(itemSize+fields)
		charged[stream] += size
		if in.bytes[stream].Add(size) > maxInboxBytes {
			return fmt.Errorf("%w: %d MiB queued; the sender will retry", ErrInboxFull, maxInboxBytes>>20)
		}
		t[kind]++
		arrived[stream] = append(arrived[stream], Delivery{From: from.Name, StartID: from.StartID, Message: m, size: size})
		return nil
	})
	if err != nil {
		for stream, n := range charged {
			in.bytes[stream].Add(-n)
		}
		if errors.Is(err, ErrInboxFull) {
			in.stats.InboxFull.Add(1)
		} else {
			in.stats.Bad.Add(1)
		}
		return fmt.Errorf("deliver control messages from %q: %w", from.Name, err)
	}
	in.mu.Lock()
	for stream, messages := range arrived {
		in.arrived[stream] = append(in.arrived[stream], messages...)
	}
	in.mu.Unlock()
	t.addTo(&in.stats.In)
	in.wake()
	return nil
}

// Ready returns a channel that brings a value when the loop is to call Take.
func (in *Inbox) Ready() <-chan struct{} { return in.ready }

func (in *Inbox) wake() {
	select {
	case in.ready <- struct{}{}:
	default:
	}
}

// Take returns some of the mail that waits: urgent mail if there is any, else bulk mail, or nil.
// The order within a lane is that of arrival. Ready brings another value if there is more. The
// result is valid until the next call.
func (in *Inbox) Take() []Delivery {
	clear(in.taken) // so that messages that were handled need no memory while others wait behind them
	in.mu.Lock()
	defer in.mu.Unlock()
	for stream := range in.streams {
		if len(in.streams[stream]) == 0 {
			in.streams[stream], in.arrived[stream] = in.arrived[stream], reuse(in.memory[stream])
			in.memory[stream] = in.streams[stream]
		}
	}
	stream := peer.ControlUrgent
	if len(in.streams[peer.ControlUrgent]) == 0 {
		stream = peer.ControlBulk
	}
	n, bytes := 0, int64(0)
	for _, d := range in.streams[stream] {
		if n == takeItems || bytes >= takeBytes {
			break
		}
		bytes += d.size
		n++
	}
	in.taken, in.streams[stream] = in.streams[stream][:n], in.streams[stream][n:]
	in.bytes[stream].Add(-bytes)
	if len(in.streams[0])+len(in.streams[1])+len(in.arrived[0])+len(in.arrived[1]) > 0 {
		in.wake()
	}
	if n == 0 {
		return nil
	}
	return in.taken
}

// Clear drops all mail that waits. A node that was stopped for a while does so, because its mail is
// old.
func (in *Inbox) Clear() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, all := range []*[2][]Delivery{&in.streams, &in.arrived} {
		for stream, messages := range all {
			for _, d := range messages {
				in.bytes[stream].Add(-d.size)
			}
			all[stream] = nil
		}
	}
}
