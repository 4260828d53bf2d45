package budget

import (
	"log/slog"
	"sync/atomic"
	"time"
)

// A Share is one port's budget for one resource. Create one with [NewShare]. It is safe for
// concurrent use. A nil *Share has no limit.
type Share struct {
	port, name string
	log        *slog.Logger

	limit   atomic.Int64
	used    atomic.Int64
	refused atomic.Uint64
	evicted atomic.Uint64
	warned  atomic.Int64 // Unix time of the last warning

	transfers *transfers // a pointer, so that Share stays comparable
}

// NewShare returns a budget of most bytes, connections or requests. port and name identify it in
// logs and metrics. log may be nil.
func NewShare(port, name string, most int64, log *slog.Logger) *Share {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	s := &Share{port: port, name: name, log: log, transfers: new(transfers)}
	s.limit.Store(most)
	return s
}

// Resize changes the size of the budget. Units already taken stay taken.
func (s *Share) Resize(most int64) { s.limit.Store(most) }

// Take acquires n units. If fewer are available, it acquires none and returns false.
func (s *Share) Take(n int64) bool { return s.TakeSoon(n, 0) }

// TryTake is like [Share.Take], but a failure does not count as a refusal.
func (s *Share) TryTake(n int64) bool { return s.take(n) }

// TakeSoon is like [Share.Take], but waits up to most for the units to become available.
func (s *Share) TakeSoon(n int64, most time.Duration) bool {
	return s.take(n) || s.retry(most, func() bool { return s.take(n) })
}

// retry polls take until it succeeds or the time is up, and then counts a refusal.
func (s *Share) retry(most time.Duration, take func() bool) bool {
	if take() {
		return true
	}
	for end := time.Now().Add(most); time.Now().Before(end); {
		time.Sleep(time.Millisecond)
		if take() {
			return true
		}
	}
	s.refuse(full)
	return false
}

func (s *Share) take(n int64) bool {
	if s == nil || n == 0 {
		return true
	}
	for {
		used := s.used.Load()
		if n > s.limit.Load()-used {
			return false
		}
		if s.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// Give releases n units.
func (s *Share) Give(n int64) {
	if s != nil && n != 0 {
		s.used.Add(-n)
	}
}

// warnEvery is the minimum interval between warnings about one budget.
const warnEvery = time.Minute

// A warning is the log message for a kind of refusal.
type warning struct{ message, hint string }

var (
	full       = warning{"resource budget exhausted", "check which clients connect, or give the node more memory or file descriptors"}
	outOfFiles = warning{"out of file descriptors", "raise the limit (ulimit -n)"}
)

// refuse counts a refusal, and logs it at most once per warnEvery.
func (s *Share) refuse(why warning) {
	if s == nil {
		return
	}
	refused := s.refused.Add(1)
	now, last := time.Now().Unix(), s.warned.Load()
	if now-last >= int64(warnEvery/time.Second) && s.warned.CompareAndSwap(last, now) {
		s.log.Warn(why.message, "port", s.port, "share", s.name, "most", s.limit.Load(), "refused", refused, "hint", why.hint)
	}
}

// Stats describes the usage of a [Share].
type Stats struct {
	Port, Share string
	Used, Most  int64
	Refused     uint64 // requests or connections rejected
	Ended       uint64 // connections or transfers evicted for new ones
}

// Stats returns the current usage. Refused and Ended only increase.
func (s *Share) Stats() Stats {
	return Stats{Port: s.port, Share: s.name, Used: s.used.Load(), Most: s.limit.Load(), Refused: s.refused.Load(), Ended: s.evicted.Load()}
}
