package proxy

import (
	"slices"
	"time"
)

// Shares.Requests reserves one backend file descriptor for each request. Idle backend connections
// use those that no request needs.

// freeDescriptor closes idle connections, the oldest first, until they and the requests in flight fit in
// the budget. It is called before each dial.
func (b *balancer) freeDescriptor() {
	if b.requests == nil {
		return
	}
	for {
		var oldest *connPool
		var since time.Time
		idle := 0
		for _, x := range b.backends {
			n, first := x.connPool.count()
			idle += n
			if n > 0 && (oldest == nil || first.Before(since)) {
				oldest, since = &x.connPool, first
			}
		}
		if s := b.requests.Stats(); oldest == nil || int64(idle)+s.Used <= s.Most {
			return
		}
		oldest.closeOldest()
	}
}

// count returns the number of idle connections, and when the oldest became idle.
func (s *connPool) count() (n int, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.idle) == 0 {
		return 0, time.Time{}
	}
	return len(s.idle), s.idle[0].since
}

func (s *connPool) closeOldest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.idle) > 0 {
		_ = s.idle[0].Close()
		s.idle = slices.Delete(s.idle, 0, 1)
	}
}

// clientClosed closes the idle backend connections that are pinned to a client.
func (b *balancer) clientClosed(client *conn) {
	client.closed.Store(true) // first, so that connPool.put keeps no more
	if !client.hasPinnedConns.Load() {
		return
	}
	for _, x := range b.backends {
		x.connPool.closePinned(client)
	}
}

func (s *connPool) closePinned(client *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = slices.DeleteFunc(s.idle, func(l *backendConn) bool {
		own := l.pinned && l.client == client
		if own {
			_ = l.Close()
		}
		return own
	})
}
