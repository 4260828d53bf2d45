package overrides

import (
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

// DirectPolicy is the Policy of an override or a shadow mode for direct checks, which carry their own
// limits. No other record changes those limits.
//
// No policy can have this name.
const DirectPolicy = "(direct)"

// IsDirect reports whether a limit has come with a direct check.
func IsDirect(l *transport.Limit) bool { return caller.IsDirect(l) }

// IsSharedByClient reports whether a limit is of a rule with `shared: true` that a client evaluates. Records with
// DirectPolicy apply to it too, because its key is that of a direct check, and stored records rely on that.
func IsSharedByClient(l *transport.Limit) bool {
	return l.Origin == transport.FromSharedClientRule
}

// HasDirect reports whether any record may apply to the limits of direct checks. It takes no lock.
func (t *Table) HasDirect() bool { return t.index.Load().direct }

// directAftermath is how long a holder keeps a reservation that was made under such a record.
const directAftermath = time.Hour

// HadDirect is like HasDirect, but stays true for directAftermath after the last record has ended.
// It takes no lock, and reads the clock only during that time.
func (t *Table) HadDirect() bool {
	if t.HasDirect() {
		return true
	}
	ended := t.directEnded.Load()
	if ended != 0 && time.Since(time.UnixMilli(ended)) > directAftermath {
		t.directEnded.CompareAndSwap(ended, 0)
	}
	return ended != 0
}

// DirectLimitsAt returns the active override for direct checks, or nil.
func (s *Match) DirectLimitsAt(now time.Time) *Limits {
	for ; s != nil; s = s.Wider {
		for i := range s.Overrides {
			if o := &s.Overrides[i]; o.Policy == DirectPolicy && o.IsActive(now) {
				return o
			}
		}
	}
	return nil
}
