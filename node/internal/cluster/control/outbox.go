package control

import (
	"sync"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/transport/peer"
)

const (
	// urgentPacket and bulkPacket bound what is gathered into one packet, in bytes. An urgent
	// packet is short, so that the next one is not late. A message that is longer than the limit
	// goes alone. The longest is a hold.Copies. It has a little more than 5 MiB at most, and
	// peer.MaxMail is 8 MiB.
	urgentPacket = 1 << 20
	bulkPacket   = 4 << 20
	// maxPackets bounds the mail that waits for one member in a lane, in packets: about 80,000
	// urgent messages, twenty for each partition, or a million lines.
	maxPackets = 16

	// itemSize is about what a message takes in memory beside its lines and names.
	itemSize = 160
)

func packetSize(stream peer.ControlStream) int {
	if stream == peer.ControlBulk {
		return bulkPacket
	}
	return urgentPacket
}

// An Outbox has the mail that waits for one member. Many goroutines may use it. Its zero value is
// of no use: see NewOutbox.
type Outbox struct {
	stats   *Stats
	streams [2]outQueue // by peer.MailLane
}

// An outQueue is the mail that waits in one lane.
type outQueue struct {
	mu      sync.Mutex        // protects following fields
	waiting []outMessage      // the oldest first
	taken   int               // how many were taken before: waiting[0] has this number
	bytes   int               // the sum of size + itemSize of the messages that wait
	latest  map[dedupeKey]int // the numbers of those with Kind.onlyLatest
}

// An outMessage is a message that waits to be sent.
type outMessage struct {
	m    hold.Message
	size int // an upper bound on its bytes in a packet
	kind Kind
}

// A dedupeKey is what only one message that waits is about, if the kind says so.
type dedupeKey struct {
	kind      Kind
	partition int
}

// NewOutbox returns an empty outbox.
func NewOutbox(stats *Stats) *Outbox { return &Outbox{stats: stats} }

// Put queues a message, which must be a pointer. Neither the message nor its lines may be changed
// from now on. The same message may go into many outboxes.
//
// Messages of one lane are sent in the order of the calls, with one exception. A message that says
// anew what an older one says, which still waits, takes its place (Kind.onlyLatest).
//
// Put returns false if too much waits for this member. The message is dropped then, and the machine
// sends again what matters. Where the lines were changes, the caller must mark them as changed
// again.
//
// After Put, tell the pipe that there is mail in LaneOf(m).
func (o *Outbox) Put(m hold.Message) bool {
	kind := KindOf(m)
	l, size := &o.streams[kind.stream()], sizeOf(kind, m)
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
	if l.bytes+size+itemSize > maxPackets*packetSize(kind.stream()) {
		o.stats.Full[kind].Add(1)
		return false
	}
	l.bytes += size + itemSize
	if kind.onlyLatest() {
		if l.latest == nil {
			l.latest = map[dedupeKey]int{}
		}
		l.latest[about] = l.taken + len(l.waiting)
	}
	l.waiting = append(l.waiting, outMessage{m, size, kind})
	return true
}

// isOlder reports whether a message must not take the place of another one of its kind: they may be
// put in another order than they were made in.
func isOlder(m, than hold.Message) bool {
	info, ok := m.(*hold.HolderInfo)
	return ok && info.Hold.Compare(than.(*hold.HolderInfo).Hold) < 0
}

// NextPacket appends to dst a packet of the oldest messages in a lane. It appends nothing if no
// message waits. Only one goroutine at a time may call it for one lane: it is made for
// peer.PipeConfig.NextMail. The messages count as sent. If the packet is lost, they are lost.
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

// take takes the oldest messages: as many as fit into a packet of most bytes, and at least one.
// They are written afterwards without the lock, so that Put does not wait for it.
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
		delete(l.latest, dedupeKey{m.kind, m.m.Partition()})
		n++
	}
	l.taken += n
	messages := l.waiting[:n]
	l.waiting = l.waiting[n:]
	if len(l.waiting) == 0 {
		l.waiting = nil // NextPacket gives the memory back
	}
	return messages
}

// maxReusedQueue is the capacity, in elements, up to which the memory of a queue is used again: two for
// each partition.
const maxReusedQueue = 8192

// reuse returns an empty slice with the memory of a slice whose elements are no longer needed. A
// crowd's memory goes.
func reuse[T any](s []T) []T {
	clear(s)
	if cap(s) > maxReusedQueue {
		return nil
	}
	return s[:0]
}

// Clear drops all mail that waits.
func (o *Outbox) Clear() {
	for i := range o.streams {
		l := &o.streams[i]
		l.mu.Lock()
		l.waiting = nil
		l.bytes = 0
		l.latest = nil
		l.mu.Unlock()
	}
}
