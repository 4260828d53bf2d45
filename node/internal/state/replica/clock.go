package replica

import "time"

// Records end at instants, which all members must read alike. So a node whose clock is wrong uses the cluster's for them.

// minCorrection keeps measuring errors from moving the clock back and forth.
const minCorrection = 10 * time.Second

// Now returns the time by which records are written and expire.
func (s *Store) Now() time.Time { return time.Now().Add(-time.Duration(s.clockAhead.Load())) }

// SetClockAhead says how far this node's clock is ahead of the cluster's. Only one goroutine may call it.
func (s *Store) SetClockAhead(ahead time.Duration) {
	if ahead.Abs() < minCorrection {
		ahead = 0
	} else if (ahead - time.Duration(s.clockAhead.Load())).Abs() < time.Second {
		return
	}
	if s.clockAhead.Swap(int64(ahead)) != int64(ahead) {
		s.Prune(s.Now()) // it also brings back the records that have only seemed to expire
	}
}
