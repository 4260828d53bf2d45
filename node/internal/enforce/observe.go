package enforce

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// This file notes what operators can learn only from the checks themselves.

// The log has a burst of pauses, and then one each second. Every worker that gets a 429 sends one.
const (
	loggedPausesBurst     = 10
	loggedPausesPerSecond = 1
)

// SentLimits returns the limits that checks have carried.
func (s *Checker) SentLimits() *knownrules.DirectSet { return &s.sent }

// RememberLimit notes the limit of one of Envoy's descriptors. If that replaces a rule's limits, it has
// the rule's name, so its check does not show that it was sent.
func (s *Checker) RememberLimit(l *transport.Limit) { s.sent.Add(l) }

// rememberLimits must see the checks before overrides change them. It reports whether one pauses a key.
func (s *Checker) rememberLimits(checks []transport.Check) (hasPause bool) {
	for i := range checks {
		c := &checks[i]
		hasPause = hasPause || c.Pause > 0
		spends := c.Hits > 0 || c.Op == bucket.Reserve
		if l := &c.Limits[0]; spends && isInline(l) && !l.IsOverride {
			for k := range c.Limits {
				s.sent.Add(&c.Limits[k])
			}
		} else if spends && l.Policy == overrides.DirectPolicy { // from a client with a key_prefix
			for _, own := range c.Limits {
				own.Policy, own.Rule = "", transport.Inline
				s.sent.Add(&own)
			}
		}
	}
	return hasPause
}

// isInline reports whether a limit has come with a direct check, or with one of Envoy's descriptors.
func isInline(l *transport.Limit) bool {
	isOfRule := l.Rule != transport.Inline || l.Origin.IsOfProgram() // a client's rule may have any name
	return !isOfRule && !l.IsBlock()
}

func (s *Checker) logPauses(r *transport.Request) {
	for i := range r.Checks {
		c := &r.Checks[i]
		if c.Pause > 0 && r.Decisions[i].Paused && s.loggedPauses.Allow() {
			s.log.Info("key paused", "key", string(c.Key), "for", c.Pause, "hint", "a check with pause_ms has paused it, and stint reset ends that")
		}
	}
}
