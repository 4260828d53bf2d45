package control

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

// ErrInboxFull is wrapped by the error of Deliver if too many messages are queued for the node's loop.
var ErrInboxFull = errors.New("control: inbox is full")

const (
	// maxInboxBytes limits the queued bytes of each stream, from all members together. All members
	// may reply to one HolderQuery for every partition at once.
	maxInboxBytes = 64 << 20

	// takeItems and takeBytes limit what one Take returns, so that the loop checks its clock in
	// between.
	takeItems = 256
	takeBytes = 256 << 10
)

// A Delivery is a message that has arrived.
type Delivery struct {
	From    string // the sender's name
	StartID uint64 // the sender's start ID
	Message hold.Message
	size    int64 // approximate size in memory
}

// An Inbox passes the messages of many connections to one loop. Any goroutine may call Deliver and
// Ready. Only the loop may call Take, RecycleBatch and Clear.
type Inbox struct {
	partitions int
	stats      *Stats
	ready      chan struct{} // buffers one signal: the loop should call Take
	// bytes has, by stream, the size in memory of the messages that are queued or being decoded. A
	// message is charged when it is decoded, not when its packet is queued, so that many
	// connections together cannot exhaust memory before one packet is queued.
	bytes [2]atomic.Int64

	mu      sync.Mutex    // protects arrived
	arrived [2][]Delivery // by stream

	// The following belong to the loop, which takes all that has arrived on a stream at once, and
	// handles it in chunks.

	streams [2][]Delivery // the part that is not handled yet
	memory  [2][]Delivery // the whole slice, for reuse
	taken   []Delivery    // what the last Take returned
}

// deliveryPool has slices for the messages of a packet, by stream.
var deliveryPool = sync.Pool{New: func() any { return new([2][]Delivery) }}

// NewInbox returns an empty inbox. Its messages are about partitions below the given number.
func NewInbox(partitions int, stats *Stats) *Inbox {
	return &Inbox{partitions: partitions, stats: stats, ready: make(chan struct{}, 1)}
}

// Deliver decodes a member's packet and queues all its messages, or none of them on an error. It
// runs on the caller's goroutine, and keeps no reference to the packet. The error wraps
// ErrUnreadable or ErrInboxFull.
func (in *Inbox) Deliver(from peer.Member, packet []byte) error {
	return in.deliver(from, packet, false)
}

// DeliverStale is like Deliver for a packet that may have waited through a pause. It queues only the messages that
// survive one.
func (in *Inbox) DeliverStale(from peer.Member, packet []byte) error {
	return in.deliver(from, packet, true)
}

func (in *Inbox) deliver(from peer.Member, packet []byte, isStale bool) error {
	arrived := deliveryPool.Get().(*[2][]Delivery)
	defer func() {
		arrived[0], arrived[1] = reuse(arrived[0]), reuse(arrived[1])
		deliveryPool.Put(arrived)
	}()
	var charged [2]int64 // by stream
	var t kindCounts
	err := readPacket(packet, in.partitions, func(kind Kind, m hold.Message, fields int) error {
		if isStale && !hold.SurvivesPause(m) {
			return nil
		}
		stream, size := StreamOf(m), int64(itemSize+fields)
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

// Ready returns a channel that signals when the loop should call Take.
func (in *Inbox) Ready() <-chan struct{} { return in.ready }

func (in *Inbox) wake() {
	select {
	case in.ready <- struct{}{}:
	default:
	}
}

// Take returns some of the queued messages: urgent ones if there are any, else bulk ones, or nil.
// Within a stream they are in order of arrival. Ready signals again if there are more. The result
// is valid until the next call.
func (in *Inbox) Take() []Delivery {
	clear(in.taken) // release handled messages while others are still queued behind them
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

// Clear drops the queued messages, except those that survive a pause. A node that was paused calls it.
func (in *Inbox) Clear() {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, all := range []*[2][]Delivery{&in.streams, &in.arrived} {
		for stream, messages := range all {
			all[stream] = nil
			for _, d := range messages {
				if hold.SurvivesPause(d.Message) {
					all[stream] = append(all[stream], d)
				} else {
					in.bytes[stream].Add(-d.size)
				}
			}
		}
	}
}
