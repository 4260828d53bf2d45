package transport

import "github.com/stint-limiter/stint/bucket"

// A Role says what a limit is for, where its COUNT and window cannot tell.
type Role uint8

const (
	// RoleOrdinary is a limit that counts.
	RoleOrdinary Role = iota
	// RoleBlock denies every request: `limits: blocked`, a quota of 0, or a blocked attribute. No counter has a
	// COUNT of 0, so it has a COUNT of 1, and its check costs BlockHits.
	RoleBlock
	// RoleUnlimited stands for no limit. It keeps the usage and the slots of an unlimited caller.
	RoleUnlimited
	// RoleBlockProbe is the limit of a peek that asks whether a key is blocked. The sender takes any denial
	// for a block, so no override applies to it.
	RoleBlockProbe
)

// BlockHits is the cost of a check under a RoleBlock.
const BlockHits = 2

// LooksLikeBlock reports whether a check with only this limit has the numbers of a RoleBlock.
func LooksLikeBlock(l *bucket.Limit, hits int64) bool {
	return hits == BlockHits && l.Count == 1 && l.Unit == bucket.Hits
}

// BlockProbeLimit returns what a client sends for the role RoleBlockProbe. It is part of the protocol,
// so it cannot change.
func BlockProbeLimit() bucket.Limit { return bucket.Limit{Count: 999_999_937, Window: 1009} }

// RefusalLimit returns the numbers of the RoleBlock by which a rule refuses a request whose cost it cannot read. A client
// sends no Text, so they are part of the protocol.
func RefusalLimit() bucket.Limit { return bucket.Limit{Count: 1, Window: 1013} }

// RoleOfSent returns the role of a limit that a client has sent.
func RoleOfSent(l *bucket.Limit) Role {
	if probe := BlockProbeLimit(); l.Count == probe.Count && l.Window == probe.Window {
		return RoleBlockProbe
	}
	return RoleOrdinary
}

// RoleOfText returns the role of a limit of which only the Text is known, as in a saved request.
func RoleOfText(text string) Role {
	switch text {
	case Blocked:
		return RoleBlock
	case "unlimited":
		return RoleUnlimited
	}
	return RoleOrdinary
}

// IsBlock reports whether the limit has RoleBlock.
func (l *Limit) IsBlock() bool { return l.Role == RoleBlock }

// IsRefusal reports whether the limit is a RoleBlock with the numbers of RefusalLimit.
func (l *Limit) IsRefusal() bool { return l.IsBlock() && l.Window == RefusalLimit().Window }

// IsUnlimited reports whether the limit has RoleUnlimited.
func (l *Limit) IsUnlimited() bool { return l.Role == RoleUnlimited }
