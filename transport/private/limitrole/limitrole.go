// Package limitrole says what a transport.Limit is for, where its COUNT, window and rule cannot tell.
//
//	limitrole.Set(&limits[i], limitrole.Override)
//	limitrole.Of(&limits[i]) == limitrole.Override
//
// The role is a field of the limit, so it follows every copy. The field is unexported, because a name
// that package transport exports is kept for ever. A role is never sent or stored.
package limitrole

import "github.com/stint-limiter/stint/bucket"

// A Role says what a limit is for.
type Role uint8

const (
	// Ordinary is a limit of a rule, or one that a caller has sent.
	Ordinary Role = iota
	// Override is a limit of a direct check whose key has an operator's override. A check that is sent
	// again still has it, and the node must not take it for one that the caller has sent.
	Override
	// BlockProbe is the limit of a peek that asks whether a key is blocked. The sender takes any denial
	// for a block, so no override applies to it.
	BlockProbe
)

// BlockProbeLimit returns what a client sends for the role BlockProbe, because the check API has no
// field for a role. Released clients send it, so it cannot change.
func BlockProbeLimit() bucket.Limit { return bucket.Limit{Count: 999_999_937, Window: 1009} }

// OfSent returns the role of a limit that a client has sent.
func OfSent(l *bucket.Limit) Role {
	if probe := BlockProbeLimit(); l.Count == probe.Count && l.Window == probe.Window {
		return BlockProbe
	}
	return Ordinary
}

// A Field holds the role of the limit that embeds it.
type Field struct{ role Role }

func (f *Field) field() *Field { return f }

// A Limit is a *transport.Limit. That package imports this one.
type Limit interface{ field() *Field }

// Of returns the role of a limit.
func Of(l Limit) Role { return l.field().role }

// Set gives a limit a role. The limit must not be in use yet.
func Set(l Limit, role Role) { l.field().role = role }
