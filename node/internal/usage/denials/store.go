package denials

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
)

// Callers are spread over parts, each with its own lock and an equal share of the memory.
const parts = 16

// A Store has the logs of one node, and its copies of others. It is safe for concurrent use.
type Store struct {
	origin    uint64
	partBytes int64
	seed      maphash.Seed
	parts     [parts]part
	isChanged atomic.Bool

	mu       sync.Mutex // protects coverage; a part may be locked first
	coverage Coverage
}

type part struct {
	mu       sync.Mutex
	logs     map[string][]*Log // by caller, with one for each origin; no log is empty
	bytes    int64
	revision uint64
	// crowded has the kinds of which the last eviction has dropped logs, as in Coverage.Dropped.
	crowded   map[string]int64
	evictedAt time.Time
}

// NewStore returns an empty store for the start of a node with the ID origin.
func NewStore(origin uint64, maxBytes int64, now time.Time) *Store {
	s := &Store{origin: origin, partBytes: maxBytes / parts, seed: maphash.MakeSeed()}
	s.coverage.Since = now.UnixMilli()
	for i := range s.parts {
		s.parts[i].logs = map[string][]*Log{}
	}
	return s
}

// A Denial is a [Cause] of one request. Add does not retain Key.
type Denial struct {
	Key    []byte
	Rule   usage.Rule
	Limit  string
	Reason targets.Reason
}

// Add records for one caller that a request was denied, for one or more causes. It allocates only for a new
// caller, cause or span.
func (s *Store) Add(caller []byte, causes []Denial, at time.Time) {
	p := &s.parts[maphash.Bytes(s.seed, caller)%parts]
	p.mu.Lock()
	defer p.mu.Unlock()
	l := logOf(p.logs[string(caller)], s.origin)
	if l == nil && s.isFloodedBy(p, caller, at) {
		return
	}
	if l == nil {
		l = &Log{Caller: string(caller), Origin: s.origin}
		p.logs[l.Caller] = append(p.logs[l.Caller], l)
	} else {
		p.bytes -= l.bytes()
	}
	one := Span{From: at.UnixMilli(), To: at.UnixMilli(), Denied: 1}
	// The caller's own key counts first, so that the others count only what its usage lacks.
	own := max(slices.IndexFunc(causes, func(d Denial) bool { return string(d.Key) == l.Caller }), 0)
	for i := range causes {
		l.rowOf(&causes[(own+i)%len(causes)]).add(one)
		one.Repeats = 1
	}
	p.revision++
	l.Revision, l.isUnsent = p.revision, true
	s.account(p, l, at)
}

func logOf(logs []*Log, origin uint64) *Log {
	if i := slices.IndexFunc(logs, func(l *Log) bool { return l.Origin == origin }); i >= 0 {
		return logs[i]
	}
	return nil
}

// account adds the memory of a log that has changed to its part, which must be locked.
func (s *Store) account(p *part, l *Log, now time.Time) {
	l.isUnsaved = true
	p.bytes += l.bytes()
	if p.bytes > s.partBytes {
		s.evict(p, now)
	}
	if !s.isChanged.Load() { // all denials read it, so it is rarely written
		s.isChanged.Store(true)
	}
}

// Merge adds the copies in a batch, and takes over its memory.
func (s *Store) Merge(b *Batch, now time.Time) {
	s.mu.Lock()
	s.coverage.merge(&b.Coverage)
	s.mu.Unlock()
	for _, l := range b.Logs {
		l.expire(expiryAt(now))
		if len(l.Rows) > 0 && l.Origin != s.origin {
			s.mergeLog(&l, now)
		}
	}
}

func (s *Store) mergeLog(l *Log, now time.Time) {
	p := &s.parts[maphash.String(s.seed, l.Caller)%parts]
	p.mu.Lock()
	defer p.mu.Unlock()
	switch old := logOf(p.logs[l.Caller], l.Origin); {
	case old == nil:
		p.logs[l.Caller] = append(p.logs[l.Caller], l)
	case old.Revision < l.Revision:
		p.bytes -= old.bytes()
		*old = *l
	default:
		return
	}
	s.account(p, l, now)
}

func expiryAt(now time.Time) int64 { return now.Add(-Retention).UnixMilli() }

// Expire drops the denials that are older than Retention.
func (s *Store) Expire(now time.Time) {
	for p := range s.lockedParts {
		before := p.bytes
		p.keep(func(l *Log) bool {
			l.expire(expiryAt(now))
			return len(l.Rows) > 0
		})
		if p.bytes != before {
			s.isChanged.Store(true)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.coverage.expire(expiryAt(now))
}

// keep deletes the logs for which wanted returns false. wanted may change a log.
func (p *part) keep(wanted func(*Log) bool) {
	for caller, logs := range p.logs {
		kept := slices.DeleteFunc(logs, func(l *Log) bool {
			p.bytes -= l.bytes()
			isWanted := wanted(l)
			if isWanted {
				p.bytes += l.bytes()
			}
			return !isWanted
		})
		if len(kept) == 0 {
			delete(p.logs, caller)
		} else if len(kept) < len(logs) {
			p.logs[caller] = kept
		}
	}
}

// lockedParts yields each part while it is locked.
func (s *Store) lockedParts(yield func(*part) bool) {
	for i := range s.parts {
		p := &s.parts[i]
		p.mu.Lock()
		wantsMore := yield(p)
		p.mu.Unlock()
		if !wantsMore {
			return
		}
	}
}

// Bytes estimates the memory of the logs.
func (s *Store) Bytes() (bytes int64) {
	for p := range s.lockedParts {
		bytes += p.bytes
	}
	return bytes
}

// TakeChanged reports whether a log has changed since the last call.
func (s *Store) TakeChanged() bool { return s.isChanged.Swap(false) }
