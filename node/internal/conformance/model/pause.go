package model

import "time"

// This file has "Pauses" of docs/reference/api.md.

// pause pauses the key of a command. The latest deadline wins.
func (m *Model) pause(c Command) {
	key := Caller{c.Key}.String()
	if c.expires.After(m.pauses[key]) {
		m.pauses[key] = c.expires
	}
	m.outdateDenials(key)
}

// endPause ends the pause of the key that a reset names, whatever its rule.
func (m *Model) endPause(c Command, now time.Time) {
	named := Caller{c.Key}.String()
	for key, until := range m.pauses {
		switch {
		case !now.Before(until):
		case key == named:
			m.outdateDenials(key)
		case c.Key.Name != "user" && c.Key.Name != "ip":
			m.Undetermined = "a reset may reach a paused key that a table derives"
		}
	}
	delete(m.pauses, named)
}

func (m *Model) outdateDenials(key string) {
	for _, counter := range m.counters {
		if counter.caller.String() == key {
			counter.hasChangedSinceDenial = true
		}
	}
}

// barredFor returns how long a lockout or a pause denies the request.
func (d limitRequest) barredFor(now time.Time) time.Duration {
	return max(d.counter.lockout(d.limit, d.rule.Lockout, now), d.pausedUntil.Sub(now))
}
