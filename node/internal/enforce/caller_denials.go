package enforce

import (
	"bytes"
	"slices"
	"time"
	"unsafe"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// This file tells each key of a denied request what has denied it. The usage has only the key that denied.

func (s *Checker) recordCallerDenials(r *lifetime.Record) {
	at := r.DecidedAt
	if at.IsZero() {
		at = time.Now()
	}
	if r.Scope != lifetime.Batch {
		if !r.Ending.WasAllowed() {
			s.recordDeniedRequest(r.Checks, r.Decisions, at)
		}
		return
	}
	for i := range r.Checks {
		if !r.Decisions[i].Allowed {
			s.recordDeniedRequest(r.Checks[i:i+1], r.Decisions[i:i+1], at)
		}
	}
}

func (s *Checker) recordDeniedRequest(checks []transport.Check, decisions []transport.Decision, at time.Time) {
	causes, callers := make([]denials.Denial, 0, 4), make([][]byte, 0, 8)
	for i := range checks {
		c, d := &checks[i], &decisions[i]
		if _, isProbe := caller.CutBlockProbe(c.Key); isProbe {
			continue
		}
		callers = appendWithParts(callers, c, s.withoutSecret(c, s.shownKey(c)))
		if c.Tenant != nil && !overrides.IsDirect(&c.Limits[0]) {
			callers = appendKey(callers, c.Tenant.Name)
		}
		by := denyingLimit(c, d)
		if d.Allowed || by < 0 || !isDemand(c, d) {
			continue
		}
		cause := s.causeOf(c, d, &c.Limits[by])
		cause.Key = s.withoutSecret(c, cause.Key)
		callers = appendKey(callers, cause.Key) // a block may be of a key that no rule counts by
		isSame := func(o denials.Denial) bool {
			return bytes.Equal(o.Key, cause.Key) && o.Limit == cause.Limit && (o.Rule == cause.Rule || d.Blocked)
		}
		if !slices.ContainsFunc(causes, isSame) {
			causes = append(causes, cause)
		}
	}
	if len(causes) == 0 {
		return
	}
	for _, key := range callers {
		s.callerDenials.Add(key, causes, at)
	}
}

// withoutSecret returns a check's key as a policy would write it. Only a direct check can have the value of
// a secret attribute in plain text.
func (s *Checker) withoutSecret(c *transport.Check, key []byte) []byte {
	if !overrides.IsDirect(&c.Limits[0]) || bytes.IndexByte(key, '=') < 0 {
		return key
	}
	for _, p := range s.Directory.Policies() {
		if p.Identity().MayHaveSecret(key) {
			key = []byte(p.Identity().ConcealKey(string(key)))
		}
	}
	return key
}

// appendWithParts appends a key. For a rule's key such as user=42,ip=203.0.113.9, it also appends each part.
func appendWithParts(keys [][]byte, c *transport.Check, key []byte) [][]byte {
	keys = appendKey(keys, key)
	if bytes.IndexByte(key, ',') < 0 || overrides.IsDirect(&c.Limits[0]) {
		return keys
	}
	at := 0
	for part := range caller.Parts(unsafe.String(&key[0], len(key))) { // the parts do not outlive the loop
		keys = appendKey(keys, key[at:at+len(part.Text)])
		at += len(part.Text) + len(",")
	}
	return keys
}

func appendKey(keys [][]byte, key []byte) [][]byte {
	if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
		return keys
	}
	return append(keys, key)
}
