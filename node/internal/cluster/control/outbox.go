package control

import (
	"sync"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
)

const (
	// urgentPacket and bulkPacket limit the size of one packet, in bytes. An urgent packet is
	// small, so that it does not delay the next one. A message that exceeds the limit is sent
	// alone. The largest is a hold.ReplicaBatch, with a little over 5 MiB at most, and package peer
	// accepts 8 MiB.
	urgentPacket = 1 << 20
	bulkPacket   = 4 << 20
	// maxPackets limits what is queued for one member on a stream, in packets: about 80,000 urgent
	// messages, which is twenty for each partition, or a million entries.
	maxPackets = 16
	// maxRelayedPackets is how much of that relayed messages may take. The rest stays free for this
	// node's own messages, however much other members ask it to pass on.
	maxRelayedPackets = 4

	// itemSize is about what a message takes in memory, apart from its entries and names.
	itemSize = 160
)

func packetSize(stream peer.ControlStream) int {
	if stream == peer.ControlBulk {
		return bulkPacket
	}
	return urgentPacket
}

// An Outbox queues the messages for one member. It is safe for concurrent use. Create it with
// NewOutbox.
type Outbox struct {
	stats   *Stats
	streams [2]outQueue // by stream
}

// An outQueue has the queued messages of one stream.
type outQueue struct {
	mu      sync.Mutex        // protects following fields
	waiting []outMessage      // the oldest first
	taken   int               // how many were taken before: waiting[0] has this number
	bytes   int               // the sum of size + itemSize of the queued messages
	relayed int               // the part of bytes that has KindRelayed
	latest  map[dedupeKey]int // the numbers of those with Kind.onlyLatest
}

// An outMessage is a message that waits to be sent.
type outMessage struct {
	m    hold.Message
	size int // an upper bound on its bytes in a packet
	kind Kind
}

// A dedupeKey identifies messages that supersede each other: see Kind.onlyLatest.
type dedupeKey struct {
	kind      Kind
	partition int
}

// NewOutbox returns an empty outbox.
func NewOutbox(stats *Stats) *Outbox { return &Outbox{stats: stats} }

// Put queues a message, which must be a pointer. Neither the message nor its entries may be
// modified afterwards. The same message may be put into many outboxes.
//
// The messages of one stream are sent in the order of the calls, except that a message replaces a
// queued one that it supersedes (Kind.onlyLatest).
//
// Put drops the message and returns false if the queue is full. The machine then retries what
// matters. If the message had changed entries, the caller must mark them as dirty again.
//
// After Put, notify the peer's client that StreamOf(m) has messages.
func (o *Outbox) Put(m hold.Message) bool {
	kind, stream := KindOf(m), StreamOf(m)
	l, size := &o.streams[stream], sizeOf(kind, m)
	l.mu.Lock()
	defer l.mu.Unlock()
	about := dedupeKey{kind, m.Partition()}
	if n, ok := l.latest[about]; ok {
		old := &l.waiting[n-l.taken]
		if !isOlder(m, old.m) {
			l.bytes += size - old.size
			old.m, old.size = m, size
		}
		o.stats.Replaced.Add(1)
		return true
	}
	full := l.bytes+size+itemSize > maxPackets*packetSize(stream)
	fullForRelayed := l.relayed+size+itemSize > maxRelayedPackets*packetSize(stream)
	if full || (kind == KindRelayed && fullForRelayed) {
		o.stats.Full[kind].Add(1)
		return false
	}
	l.bytes += size + itemSize
	if kind == KindRelayed {
		l.relayed += size + itemSize
	}
	if kind.onlyLatest() {
		if l.latest == nil {
			l.latest = map[dedupeKey]int{}
		}
		l.latest[about] = l.taken + len(l.waiting)
	}
	l.waiting = append(l.waiting, outMessage{m, size, kind})
	return true
}

// isOlder reports whether a message must not replace a queued one of its kind. Messages may be put
// in a different order than they were created in.
func isOlder(m, than hold.Message) bool {
	info, ok := m.(*hold.HolderInfo)
	return ok && info.Hold.Compare(than.(*hold.HolderInfo).Hold) < 0
}

// NextPacket appends to dst a packet with the oldest messages of a stream, or nothing if none is
// queued. It is the callback of the peer's client, and only one goroutine at a time may call it for
// a stream. The messages count as sent, and are lost if the packet is.
func (o *Outbox) NextPacket(stream peer.ControlStream, dst []byte) []byte {
	l := &o.streams[stream]
	messages := l.take(packetSize(stream))
	if len(messages) == 0 {
		return dst
	}
	var t kindCounts
	for _, m := range messages {
		t[m.kind]++
	}
	t.addTo(&o.stats.Out)
	dst = appendPacket(dst, messages)
	l.mu.Lock()
	defer l.mu.Unlock()
	messages = reuse(messages)
	if l.waiting == nil {
		l.waiting = messages
	}
	return dst
}

// take removes the oldest messages: as many as fit into maxBytes, and at least one. They are
// encoded afterwards without the lock, so that Put does not wait for that.
func (l *outQueue) take(maxBytes int) []outMessage {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, size := 0, 1
	for i, m := range l.waiting {
		size += m.size
		if size > maxBytes && i > 0 {
			break
		}
		l.bytes -= m.size + itemSize
		if m.kind == KindRelayed {
			l.relayed -= m.size + itemSize
		}
		delete(l.latest, dedupeKey{m.kind, m.m.Partition()})
		n++
	}
	l.taken += n
	messages := l.waiting[:n]
	l.waiting = l.waiting[n:]
	if len(l.waiting) == 0 {
		l.waiting = nil // NextPacket recycles the memory
	}
	return messages
}

// maxReusedQueue is the largest capacity, in elements, of a queue that is reused: two for each
// partition.
const maxReusedQueue = 8192

// reuse clears a slice and returns it empty. It releases one that has grown large in a burst.
func reuse[T any](s []T) []T {
	clear(s)
	if cap(s) > maxReusedQueue {
		return nil
	}
	return s[:0]
}

// Clear drops the queued messages, except those that survive a pause.
func (o *Outbox) Clear() {
	var kept []hold.Message
	for i := range o.streams {
		l := &o.streams[i]
		l.mu.Lock()
		for _, waiting := range l.waiting {
			if hold.SurvivesPause(waiting.m) {
				kept = append(kept, waiting.m)
			}
		}
		l.waiting = nil
		l.bytes = 0
		l.relayed = 0
		l.latest = nil
		l.mu.Unlock()
	}
	for _, m := range kept {
		o.Put(m)
	}
}
