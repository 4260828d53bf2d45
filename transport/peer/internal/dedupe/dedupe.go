package dedupe

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// Cache remembers the latest batch of each lane of each sender, and the answer to it. So a
// batch that is sent again does no harm.
//
// A lane has one batch in flight. Its sequences only rise, also from one pipe to the next
// (lanesMade). So a batch with a sequence
//
//   - above the latest is new, and is decided. If an earlier one is still being decided, its sender
//     has given that one up.
//   - equal to the latest is answered from memory, once it is decided.
//   - below the latest is refused. Its sender has given it up, or it is a recording.
//
// An example of waiting for a decision: A batch arrives, and deciding it is slow because the
// machine lacks CPU. The sender's timeout is over, and it sends the same bytes over a new
// connection. The second request waits here, and both get the same answer.
//
// A name has one start ID at a time, the highest that has come. Requests with a lower one are
// refused. An answer is forgotten when its sender has been idle for idleAnswers, which is longer
// than any caller waits. The sequences stay, so that a recorded batch is not decided again a day
// later.
type Cache struct {
	cachedBytes *atomic.Int64
	maxBytes    int64 // of all remembered answers

	mu      sync.Mutex // protects following, and all of the senders
	senders map[string]*sender
	swept   time.Time // when the answers of idle senders were last forgotten
}

const (
	// maxSenders bounds the senders that are remembered. Each takes about 1 kB beside its answers.
	maxSenders = 4096
	// maxCachedBytes bounds the bytes of all remembered answers. An answer beyond it is not kept.
	// Its batch is refused if it comes again.
	maxCachedBytes = 64 << 20
	responseTTL    = time.Minute
	idleSender     = time.Hour // a sender that was idle for longer may be forgotten for a new one
)

// A sender is one start of a member.
type sender struct {
	start   uint64
	last    time.Time // when it last sent anything
	streams [frame.MaxStreams]LatestBatch
	control [frame.ControlStreams]uint64 // the sequence of the latest packet in each lane of mail
}

// A LatestBatch has the latest batch of a lane.
type LatestBatch struct {
	sequence uint64    // of that batch; only rises
	deciding bool      // it is being decided
	decided  sync.Cond // is signalled when it is decided
	response []byte    // to that batch; empty: there is none yet, or it is forgotten
}

func NewCache(cachedBytes *atomic.Int64) *Cache {
	return &Cache{cachedBytes: cachedBytes, maxBytes: maxCachedBytes, senders: make(map[string]*sender)}
}

// Begin says what to do with a batch. If it returns a lane, the batch is to be decided, and then
// finish to be called. Else, with statusDone, it has appended the remembered answer to dst. With
// any other status, the batch is refused.
func (c *Cache) Begin(h *frame.Header, now time.Time, dst []byte) (stream *LatestBatch, response []byte, st frame.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, st := c.senderLocked(h, now)
	if st != frame.StatusOK {
		return nil, dst, st
	}
	l := &s.streams[h.Stream]
	if h.Sequence > l.sequence {
		l.sequence = h.Sequence
		l.deciding = true
		l.response = l.response[:0]
		return l, dst, frame.StatusOK
	}
	for l.sequence == h.Sequence && l.deciding {
		l.decided.Wait()
	}
	if l.sequence != h.Sequence || len(l.response) == 0 {
		return nil, dst, frame.StatusStale
	}
	return nil, append(dst, l.response...), frame.StatusOK
}

// Finish remembers a copy of the answer to a batch, and wakes the goroutines that wait for it.
func (c *Cache) Finish(l *LatestBatch, sequence uint64, response []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.sequence != sequence {
		return
	}
	l.deciding = false
	l.decided.Broadcast()
	if had := cap(l.response); had < len(response) {
		size := len(response) + len(response)/4 // the next answer may be a little longer
		if c.cachedBytes.Load()+int64(size-had) > c.maxBytes {
			return
		}
		c.cachedBytes.Add(int64(size - had))
		l.response = make([]byte, 0, size)
	}
	l.response = append(l.response, response...)
}

// AcceptControl notes the sequence of a packet of mail, or returns why the packet is refused.
func (c *Cache) AcceptControl(h *frame.Header, now time.Time) frame.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, st := c.senderLocked(h, now)
	if st != frame.StatusOK {
		return st
	}
	if h.Sequence <= s.control[h.Stream] {
		return frame.StatusStale
	}
	s.control[h.Stream] = h.Sequence
	return frame.StatusOK
}

// senderLocked returns the sender of a frame. It makes a new one for a new start.
func (c *Cache) senderLocked(h *frame.Header, now time.Time) (*sender, frame.Status) {
	if now.Sub(c.swept) > responseTTL/4 {
		c.sweepLocked(now)
	}
	s := c.senders[string(h.Name)]
	if s != nil && h.SenderStart < s.start {
		return nil, frame.StatusSuperseded
	}
	if s == nil || h.SenderStart > s.start {
		if s != nil {
			c.dropResponsesLocked(s, true)
		} else if len(c.senders) >= maxSenders && !c.evictLocked(now) {
			return nil, frame.StatusBusy
		}
		s = &sender{start: h.SenderStart}
		for i := range s.streams {
			s.streams[i].decided.L = &c.mu
		}
		c.senders[string(h.Name)] = s
	}
	s.last = now
	return s, frame.StatusOK
}

func (c *Cache) sweepLocked(now time.Time) {
	c.swept = now
	for _, s := range c.senders {
		if now.Sub(s.last) > responseTTL {
			c.dropResponsesLocked(s, false)
		}
	}
}

// dropResponsesLocked forgets the answers to a sender. gone: the sender is forgotten, too, and no later
// answer is kept.
func (c *Cache) dropResponsesLocked(s *sender, gone bool) {
	for i := range s.streams {
		l := &s.streams[i]
		c.cachedBytes.Add(-int64(cap(l.response)))
		l.response = nil
		if gone {
			l.sequence = math.MaxUint64
			l.decided.Broadcast()
		}
	}
}

// evictLocked forgets the sender that has been idle longest, if that is longer than idleSender.
func (c *Cache) evictLocked(now time.Time) bool {
	var oldest string
	var last time.Time
	for name, s := range c.senders {
		if oldest == "" || s.last.Before(last) {
			oldest, last = name, s.last
		}
	}
	if now.Sub(last) <= idleSender {
		return false
	}
	c.dropResponsesLocked(c.senders[oldest], true)
	delete(c.senders, oldest)
	return true
}
