package provenance

import (
	"math"
	"time"
)

const (
	// Recent is how far back service counts. An old disk has none, however long it was once in use.
	Recent = 7 * 24 * time.Hour
	// A side has served for long after this much time with traffic, and this many checks. Neither a load test nor a
	// probe reaches both.
	longTime   = time.Hour
	longChecks = 1000
	// weightRatio is how many times the checks of a side another must exceed to outweigh it.
	weightRatio = 10
)

// A Tenure says for how long a side has served. The numbers are part of the gossip format.
type Tenure uint8

const (
	Unknown Tenure = iota // the node is reading its history
	Brief
	Long
)

// A Service says how much a side has served recently. The order of the fields is part of the gossip format.
type Service struct {
	Tenure Tenure
	Checks uint16 // an estimate; it stays at the maximum
}

// ServiceOf returns the service of a side that has decided some checks, and had traffic for some time.
func ServiceOf(checks int64, busy time.Duration) Service {
	s := Service{Tenure: Brief, Checks: uint16(min(checks, math.MaxUint16))}
	if busy >= longTime && checks >= longChecks {
		s.Tenure = Long
	}
	return s
}

// Max combines what two members know of their side.
func (s Service) Max(other Service) Service {
	return Service{max(s.Tenure, other.Tenure), max(s.Checks, other.Checks)}
}

// Reaching returns the service to gossip, given the one that was gossiped last. It stays ahead of the real
// number of checks, so that it seldom changes: after 100 checks it is 125, until there are 126.
func (s Service) Reaching(real Service) Service {
	if real.Checks > s.Checks {
		real.Checks = uint16(min(int(real.Checks)+int(real.Checks)/4, math.MaxUint16))
	}
	return s.Max(real)
}

// outweighs is never true of a side that has served for long, or may have.
func (s Service) outweighs(other Service) bool {
	if other.Tenure != Brief {
		return false
	}
	return s.Tenure == Long || int(s.Checks) > weightRatio*int(other.Checks)
}
