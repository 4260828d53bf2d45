package bucket

const (
	// MaxFairWindow is the longest window of a limit that tenants can share fairly. What each tenant
	// has spent is not replicated, and takes a window to learn again.
	MaxFairWindow Window = 60 * 60 * 1000
	// MaxWeight is the highest weight of a tenant.
	MaxWeight = 1000
)

// CanBeFair reports whether tenants can share the limit fairly.
func (l *Limit) CanBeFair() bool {
	return l.Unit == Places || (l.Unit != Values && l.Window <= MaxFairWindow && !l.LocksOut())
}

// A Share is a tenant's part of a fair limit. It is reported for peeks and for tenants that are cut
// back, and is otherwise zero.
type Share struct {
	// Hits is how many hits per window, or concurrency slots, the tenant is entitled to now. It is at
	// least 1.
	Hits uint32
	// Limit is the index of the limit in the check.
	Limit uint8
	// CutBack means that the limit denies the check because its tenant asks for more than its share.
	// A shadow limit would have.
	CutBack bool
}
