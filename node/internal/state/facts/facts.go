// Package facts has the small records that change no limit: regions' joins, revoked links, accepted gaps, forgotten
// members, resets for other regions, and the time of an upgrade. Of two records with one identity, the last writer wins.
package facts

import (
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Kinds are those of this package.
var Kinds = []*replica.Kind{
	{Name: ResetKind, Decode: replica.JSON[Reset], Merge: replica.Latest, Effect: replica.Notifies, Admit: admitReset},
	// A revoked link must stay closed even if all members crash at once.
	{Name: revocationKind, Decode: replica.JSON[Revocation], Merge: replica.Latest, Effect: replica.Notifies, Admit: admitRevocation, IsDurable: true},
	{Name: acceptedGapKind, Decode: replica.JSON[AcceptedGap], Merge: replica.Latest, Effect: replica.Notifies},
	{Name: linkEpochKind, Decode: replica.JSON[LinkEpoch], Merge: replica.Latest},
	{Name: forgottenKind, Decode: replica.JSON[Forgotten], Merge: replica.Latest},
	{Name: formerNamesKind, Decode: replica.JSON[FormerNames], Merge: replica.Latest},
	{Name: joinKind, Decode: replica.JSON[Join], Merge: replica.Latest},
	{Name: admissionKind, Decode: replica.JSON[Admission], Merge: replica.Latest},
	{Name: retirementKind, Decode: replica.JSON[Retirement], Merge: replica.Latest},
}

// Facts reads those of a store, which must have Kinds.
type Facts struct{ Store *replica.Store }

func (f Facts) get(kind, key string) *replica.Entry {
	return f.Store.Get(replica.Header{Kind: kind, Key: key})
}

// An Order says who records a fact, and why.
type Order struct {
	Author, Reason string
	// IsUndo takes the fact back.
	IsUndo bool
}

func (o Order) header(kind, key string) replica.Header {
	return replica.Header{Kind: kind, Key: key, Author: o.Author, Reason: o.Reason, Removed: o.IsUndo}
}
