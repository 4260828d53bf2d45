package peer

import (
	"net/http"
	"sync"
	"time"
)

// Whoever reaches the port can send bytes before they are found to be no member's. So connections
// and the memory for large requests are limited, and members come first.
//
//   - A connection is a stranger's until a good request has come over it. With a cluster secret,
//     only a member can send one.
//   - Memory is taken for bytes that have arrived, and not for a length that a head names.
//   - If there is no room, the strangers that have taken it for longest are disconnected. Members
//     are not.
//
// A new connection of a member is a stranger's, too, but for milliseconds only. The oldest
// strangers are others.

const (
	// freeBytes is how much of a request is read before the connection takes a part of
	// ServerConfig.Messages.
	freeBytes = 4 << 10
	// minEvictionAge is how long a stranger may have memory before it has to give way. A member sends
	// the largest packet in less time.
	minEvictionAge = 500 * time.Millisecond
)

// takeMemory makes n bytes the connection's part of ServerConfig.Messages. For a moment it takes
// them beside the part that it had, because both are in memory while the one is copied to the
// other. It returns false if there is no room.
func (s *Server) takeMemory(c *serverConn, n int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for !s.cfg.Messages.Take(int64(n)) {
		slow := s.slowestUntrusted(c, now)
		s.stats.MemoryExhausted.Add(1)
		if slow == nil {
			return false
		}
		s.freeMemoryLocked(slow)
		slow.Close() // its goroutine notices, and ends
	}
	if c.memory == 0 {
		c.memorySince = now
	}
	s.freeMemoryLocked(c)
	c.memory = n
	return true
}

// freeMemory gives the connection's part back. A connection that had to give way has none.
func (s *Server) freeMemory(c *serverConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.freeMemoryLocked(c)
}

func (s *Server) freeMemoryLocked(c *serverConn) {
	s.cfg.Messages.Give(int64(c.memory))
	c.memory = 0
}

// slowestUntrusted returns the stranger that has had memory for longest, but for c, or nil. s.mu is
// locked.
func (s *Server) slowestUntrusted(c *serverConn, now time.Time) (slowest *serverConn) {
	for _, o := range s.conns.All() {
		if o != c && !o.trusted.Load() && o.memory > 0 && now.Sub(o.memorySince) >= minEvictionAge && (slowest == nil || o.memorySince.Before(slowest.memorySince)) {
			slowest = o
		}
	}
	return slowest
}

// trustedBodies has the memory of earlier requests of members. Copies for a crash and large batches
// come many times a second.
var trustedBodies = sync.Pool{New: func() any {
	b := make([]byte, 0, smallBody)
	return &b
}}

// largeBody reads a body of n bytes into memory of its own, which doubles when it is full. The body
// is good until release.
func (q *requestReader) largeBody(n int) (body []byte, status int) {
	if q.c.trusted.Load() {
		q.large = trustedBodies.Get().(*[]byte)
	} else {
		b := make([]byte, 0, freeBytes)
		q.large = &b
	}
	b := (*q.large)[:0]
	if has := min(cap(b), n); has > smallBody && !q.s.takeMemory(q.c, has) {
		return b, http.StatusServiceUnavailable
	}
	for len(b) < n {
		if len(b) == cap(b) {
			size := min(2*cap(b), n)
			if !q.s.takeMemory(q.c, size) {
				return b, http.StatusServiceUnavailable
			}
			b = append(make([]byte, 0, size), b...)
			*q.large = b
		}
		got, err := q.Read(b[len(b):min(cap(b), n)])
		b = b[:len(b)+got]
		if err != nil && len(b) < n {
			return b, http.StatusBadRequest
		}
	}
	return b, http.StatusOK
}

// release gives the memory of a large body back.
func (q *requestReader) release() {
	if q.large == nil {
		return
	}
	q.s.freeMemory(q.c)
	if q.c.trusted.Load() {
		trustedBodies.Put(q.large)
	}
	q.large = nil
}
