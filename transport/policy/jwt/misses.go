package jwt

import (
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
)

// A rejected token is either forged, or real while Stint has the wrong keys or policy. Only its
// signature tells which, so it is kept and verified again when the keys or the policy change.

// A missLog finds the periods in which real tokens went unidentified. It keeps rejected tokens in
// bounded memory, and is safe for concurrent use.
type missLog struct {
	report func(since, until time.Time)

	mu     sync.Mutex
	tokens map[missKey]miss
	bytes  int
	// evicted covers the tokens that found no room. They count as real if any other token does.
	evicted span
}

type missKey struct{ scope, text string }

type miss struct {
	span
	at    bucket.Instant // a time at which the token was sent, by the policy's clock
	state uint64         // that of the last verifier that has rejected it
}

// A span is the time from a first request to a last one. The zero span has no requests.
type span struct{ since, until time.Time }

func (s span) with(other span) span {
	if s.since.IsZero() || other.since.Before(s.since) {
		s.since = other.since
	}
	if other.until.After(s.until) {
		s.until = other.until
	}
	return s
}

// ReportMisses makes the cache keep rejected tokens, and call report for the periods in which real
// ones went unidentified. report must not block. Call ReportMisses before the cache is used.
func ReportMisses(c *Cache, report func(since, until time.Time)) {
	c.misses = &missLog{report: report, tokens: map[missKey]miss{}}
}

// RecordMiss records that a request counted as anonymous because of a verdict. scope names the
// policy and the carrier, so that it outlasts a reload.
func (v *Verdict) RecordMiss(cache *Cache, scope string, at bucket.Instant) {
	m, now := cache.misses, time.Now()
	if m == nil {
		return
	}
	if v.Result == NoKeys { // no caller of this issuer can be identified
		m.report(now, now)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	key := missKey{scope, v.text}
	entry, exists := m.tokens[key]
	if !exists {
		m.makeRoom(len(v.text))
		m.bytes += len(v.text)
		entry = miss{at: at, state: v.state}
	}
	entry.span = entry.with(span{now, now})
	m.tokens[key] = entry
}

// makeRoom evicts random tokens, so that neither an early flood nor a late one displaces all others.
func (m *missLog) makeRoom(bytes int) {
	for key, entry := range m.tokens {
		if len(m.tokens) < maxMisses && m.bytes+bytes <= maxMissBytes {
			return
		}
		m.evicted = m.evicted.with(entry.span)
		m.remove(key)
	}
}

func (m *missLog) remove(key missKey) {
	delete(m.tokens, key)
	m.bytes -= len(key.text)
}

// ReviewMisses reports the tokens of a scope that v now accepts. If isLast, it also reports those
// whose key the provider could not be asked for, because nothing will decide about them later. If v itself
// isSuspect by then, that goes for all of them.
func (v *Verifier) ReviewMisses(cache *Cache, scope string, isLast, isSuspect bool) {
	m := cache.misses
	if m == nil {
		return
	}
	state := v.state()
	var missed []span
	for key, at := range m.takeDue(scope, state, isLast) {
		if isReal, isUndecided := v.review(key.text, at); isReal || (isLast && (isUndecided || isSuspect)) {
			missed = append(missed, m.confirm(key)...)
		}
	}
	slices.SortFunc(missed, func(a, b span) int { return a.since.Compare(b.since) }) // so that the receiver can join them
	for _, s := range missed {
		m.report(s.since, s.until)
	}
}

// takeDue drops old tokens, and returns those of a scope that were rejected in another state, or all.
func (m *missLog) takeDue(scope string, state uint64, all bool) map[missKey]bucket.Instant {
	m.mu.Lock()
	defer m.mu.Unlock()
	oldest := time.Now().Add(-missRetention)
	if m.evicted.until.Before(oldest) {
		m.evicted = span{}
	} else if m.evicted.since.Before(oldest) {
		m.evicted.since = oldest
	}
	due := map[missKey]bucket.Instant{}
	for key, entry := range m.tokens {
		if entry.until.Before(oldest) {
			m.remove(key)
		} else if key.scope == scope && (all || entry.state != state) {
			due[key], entry.state = entry.at, state
			m.tokens[key] = entry
		}
	}
	return due
}

// confirm removes a token, and returns its span and that of the evicted tokens.
func (m *missLog) confirm(key missKey) (missed []span) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if entry, exists := m.tokens[key]; exists {
		m.remove(key)
		missed = append(missed, entry.span)
	}
	if !m.evicted.since.IsZero() {
		missed = append(missed, m.evicted)
		m.evicted = span{}
	}
	return missed
}

// state changes whenever v may come to another verdict on a token.
func (v *Verifier) state() uint64 {
	const multiplier = 31
	state := v.id
	for _, issuer := range v.issuers {
		state *= multiplier
		if keys := issuer.Keys(); keys != nil {
			state += binary.BigEndian.Uint64(keys.Fingerprint[:])
		}
	}
	return state
}

// review verifies a token again. It needs no CPU budget, because no client can change the state.
func (v *Verifier) review(text string, at bucket.Instant) (isReal, isUndecided bool) {
	token, result := findToken(text)
	if result != Valid {
		return false, false
	}
	parser := parsers.Get()
	defer parsers.Put(parser)
	t, ok := decode(parser, token)
	if !ok {
		return false, false
	}
	for _, issuer := range v.issuers {
		if issuer.validate(&t, at) != Valid {
			continue
		}
		candidates, result := issuer.candidateKeys(issuer.Keys(), &t)
		if slices.ContainsFunc(candidates, func(key *jwks.Key) bool { return isSignedBy(key, issuer.signedText(&t, key)) }) {
			return true, false
		}
		if source := issuer.Source.Load(); source != nil && result.LacksKey() && source.Awaits(t.keyID) {
			isUndecided = true
		}
	}
	return false, isUndecided
}
