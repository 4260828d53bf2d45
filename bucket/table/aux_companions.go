package table

// A companion is a kind of auxiliary entry (aux_entries.go) of which a counter has at most one, under its own ID.Key.
//
// Each constant is a pattern for ID.Entry: the window that marks a group of companions (aux_kinds.go), and a salt
// that is mixed into the hash of the counter. They are stored, so they never change.
//
// The salt cannot be read back without the counter's ID. So code that needs one companion asks for it by name, as
// in companionExceeded.of(req.ID). A scan of all entries sees only the group, and does what is right for all of it.
type companion uint64

const (
	lockoutGroup = companion(lockoutWindow) << hashBits
	resetGroup   = companion(resetWindow) << hashBits

	// shadowSalt separates the lockout of a shadow limit, so that enforcing the limit does not start with callers
	// locked out.
	shadowSalt = 0x3c3c3c3
)

const (
	// companionViolations has the number of violations, and starts at the latest (aux_lockouts.go).
	companionViolations       = lockoutGroup
	companionShadowViolations = companionViolations ^ shadowSalt
	// companionExceeded has the size that the limit had when its lockout began (aux_lockouts.go).
	companionExceeded       = lockoutGroup | 0x5a5a5a5
	companionShadowExceeded = companionExceeded ^ shadowSalt
	// companionLastAttempt has the lastAttempt that has used up the limit (aux_last_attempt.go).
	companionLastAttempt = lockoutGroup | 0x1e1e1e1
	// companionPendingViolation has a lastAttempt whose lockout has passed without a denial (aux_last_attempt.go).
	companionPendingViolation = lockoutGroup | 0x2d2d2d2

	// companionReset has a resetReach, and starts at the counter's latest reset (aux_resets.go).
	companionReset = resetGroup
	// companionRefunded has the sum of the counter's refunds since that reset (region_ends.go).
	companionRefunded = resetGroup | 0x2d2d2d2
)

// of returns the ID of a counter's companion.
func (c companion) of(counterID ID) ID {
	return ID{Key: counterID.Key, Entry: uint64(c) ^ hashOfLimit(counterID)}
}

// hashOfLimit reduces the ID.Entry of a counter to the hash in that of an auxiliary entry.
func hashOfLimit(counterID ID) uint64 {
	return counterID.Entry * 0x9e3779b97f4a7c15 >> (64 - hashBits)
}
