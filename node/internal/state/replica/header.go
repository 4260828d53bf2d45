package replica

import (
	"fmt"
	"time"
)

// A Header has the fields that all records share. The type of each kind embeds it.
//
// Kind, Key, Policy and Rule are the identity of a record. A store has one record for each identity.
type Header struct {
	Kind   string `json:"kind"`
	Key    string `json:"key"`
	Policy string `json:"policy,omitempty"`
	Rule   string `json:"rule,omitempty"`

	Reason string `json:"reason,omitempty"`
	Author string `json:"author,omitempty"`
	// Expires is when the record stops applying, in Unix milliseconds. 0 means never.
	Expires int64 `json:"expires_ms,omitempty"`
	// Removed marks a tombstone: the operator has removed an earlier record.
	Removed bool `json:"removed,omitempty"`
	// Kept is until when members retain the record even if it is inactive, in Unix milliseconds. Put sets it if the
	// record replaces another, which a member that was down may still have. Put leaves the value Forever as it is.
	Kept int64 `json:"kept_ms,omitempty"`

	// Stamp is when the record was made, in Unix milliseconds, or one more than the highest stamp that its node had
	// seen. So a record has a higher stamp than all that its node knew of.
	Stamp int64 `json:"stamp,omitempty"`
	// Node is the start ID of the node that created the record.
	Node uint64 `json:"node,omitempty"`
}

const (
	// Forever is the latest time in a header. Higher values stay free, so that a record from a broken clock can be replaced.
	Forever = 1 << 53
	// KeepReplaced is how long a member may be down and still use its stored records. So a record that replaces
	// another is retained for that long, or until the other would have been pruned anyway.
	KeepReplaced = 90 * 24 * time.Hour

	maxReason = 256
	maxAuthor = 64
	maxName   = 64 // of a policy or a rule
)

// Meta returns the header of the record that embeds it.
func (h *Header) Meta() *Header { return h }

// Valid returns an error for the operator if a field is too long.
func (h *Header) Valid() error {
	switch {
	case len(h.Reason) > maxReason:
		return fmt.Errorf("reason: %d bytes; the maximum is %d", len(h.Reason), maxReason)
	case len(h.Author) > maxAuthor:
		return fmt.Errorf("author: %d bytes; the maximum is %d", len(h.Author), maxAuthor)
	case len(h.Policy) > maxName || len(h.Rule) > maxName:
		return fmt.Errorf("policy and rule names must be at most %d bytes", maxName)
	}
	return nil
}

// IsActive reports whether the record applies at a time.
func (h *Header) IsActive(now time.Time) bool {
	return !h.Removed && (h.Expires == 0 || now.UnixMilli() < h.Expires)
}

// Outlasts reports whether the record is still active when another expires.
func (h *Header) Outlasts(other Value) bool {
	end := other.Meta().Expires
	return end != 0 && (h.Expires == 0 || h.Expires > end)
}

// Replaces reports whether two records have the same identity.
func (h *Header) Replaces(other Value) bool {
	o := other.Meta()
	return h.Kind == o.Kind && h.Key == o.Key && h.Policy == o.Policy && h.Rule == o.Rule
}

// id returns the hash of the record's identity.
func (h *Header) id() uint64 {
	return Hash([]byte(h.Kind + "\x00" + h.Key + "\x00" + h.Policy + "\x00" + h.Rule))
}

// retainUntil returns when members may prune the record. If they did so earlier, a member that was down could
// resurrect the record that it replaces.
func (h *Header) retainUntil() time.Time {
	switch {
	case h.Removed && h.Kept != 0:
		return time.UnixMilli(h.Kept)
	case h.Removed:
		return time.UnixMilli(h.Stamp).Add(KeepReplaced)
	case h.Expires != 0:
		return time.UnixMilli(max(max(h.Expires, h.Stamp)+(24*time.Hour).Milliseconds(), h.Kept))
	}
	return time.UnixMilli(Forever)
}
