package overrides

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// The kinds of records.
const (
	// Override gives a key other limits than those of a policy's rules.
	Override = "override"
	// Block denies every request of a key.
	Block = "block"
	// Shadow keeps the limits of a policy or a rule from denying, until it expires (shadows.go).
	Shadow = "shadow"
	// Revocation invalidates all earlier links to a customer's page.
	Revocation = "revocation"
	// Policies has the policies that operators have pushed or removed (pushes.go).
	Policies = "policies"
	// PastPolicies keeps a push that another has replaced (history.go).
	PastPolicies = "past-policies"
	// SentRule keeps limits that checks have sent, for as long as their counters can live (sent.go).
	SentRule = "sent-rule"
	// MemberForgotten says that an operator knows of the loss of the member that is its key.
	MemberForgotten = "member-forgotten"
	// LinkEpoch marks since when the revocations are complete (links.go).
	LinkEpoch = "link-epoch"
	// Purge ends the retention of old removed and expired records early (purge.go).
	Purge = "purge"
	// AcceptedGap is a gap in usage reports that no longer makes them incomplete (gaps.go).
	AcceptedGap = "accepted-gap"
	// Reset takes an operator's reset to other regions (package regions).
	Reset = "reset"
	// RegionJoined says that a region had a usage history at the record's stamp (regions.go).
	RegionJoined = "region-joined"
	// RegionAdmitted is an operator's consent to the first join with the region that is its key.
	RegionAdmitted = "region-admitted"
	// RegionRetired says that the region that is its key has served nothing since the record's stamp.
	RegionRetired = "region-retired"
)

// A Record is one change by an operator. Its identity is Kind, Key, Policy and Rule. A later record
// with the same identity replaces it.
type Record struct {
	Kind string `json:"kind"`
	// Key is written as `stint policy key` and /v1/explain write it: user=42.
	Key string `json:"key"`
	// Group says that Key matches many callers: ip=203.0.113.0/24, user=corp-*.
	Group bool `json:"group,omitempty"`
	// Policy and Rule select the rules to which an override applies. Empty means all that count by
	// the key. See also DirectPolicy.
	Policy string `json:"policy,omitempty"`
	Rule   string `json:"rule,omitempty"`
	// Limits are those of an override.
	Limits []string `json:"limits,omitempty"`
	Extent
	// Push numbers the policy pushes from 1. A removal has the number of the last push.
	Push int64 `json:"push,omitempty"`
	// Files are pushed policies.
	Files  Files  `json:"files,omitempty"`
	Reason string `json:"reason,omitempty"`
	Author string `json:"author,omitempty"`
	// Expires is when the record stops applying, in Unix milliseconds. 0 means never.
	Expires int64 `json:"expires_ms,omitempty"`
	// Removed marks a tombstone: the operator has removed an earlier record.
	Removed bool `json:"removed,omitempty"`
	// Kept is until when members retain the record even if it is inactive, in Unix milliseconds. It
	// replaces another record, which a member that was down may still have. It is 0 if the record
	// replaces none.
	Kept int64 `json:"kept_ms,omitempty"`

	// Stamp is when the record was made, in Unix milliseconds, or one more than the highest stamp
	// that its node had seen.
	Stamp int64 `json:"stamp,omitempty"`
	// Node is the start ID of the node that created the record.
	Node uint64 `json:"node,omitempty"`

	// Counters are those of a Reset. Region is where a Reset or a RegionJoined was made.
	Counters []byte `json:"counters,omitempty"`
	Region   string `json:"region,omitempty"`

	// OnTop applies in place of the record until it expires. It may be nil.
	OnTop *Layer `json:"on_top,omitempty"`
	// OfPolicy says that a policy of the nodes matched the record when it was made. Without it, a key
	// that no policy knows may be that of a direct check.
	OfPolicy bool `json:"of_policy,omitempty"`
	// Former has limits of the overrides that this one has replaced (counters.go).
	Former []string `json:"former,omitempty"`
	// Lineage is set in a push or its removal, unless it was stored before pushes had a history.
	Lineage *Lineage `json:"lineage,omitempty"`
	// Catalog is set in a record of Policies, unless that is a whole push.
	Catalog *Catalog `json:"catalog,omitempty"`
	// Past is the content of a PastPolicies.
	Past *PastPush `json:"past,omitempty"`
	// Sent is the content of a SentRule.
	Sent *Sent `json:"sent,omitempty"`
	// Unmatched says why the record matches nothing since the policies have changed. Only the admin API sets it.
	Unmatched string `json:"unmatched,omitempty"`
}

// Bounds of a record. Together they keep one under maxRecord.
const (
	maxRecord = 16 << 10 // of an override or a block
	// maxLargeRecord is for pushed policies, and for kinds of a later release. A record must fit
	// peer.MaxQuery.
	maxLargeRecord = maxCompressed/3*4 + 256<<10

	maxReason = 256
	maxAuthor = 64
	maxName   = 64 // of a policy or a rule
	maxLimits = transport.MaxLimits
	// maxStamp leaves higher values free, so that a record from a broken clock can be replaced.
	maxStamp = 1 << 53
)

// A PutResult describes how a new record reached the other members.
type PutResult struct {
	Push   int64    // the number of pushed policies
	Stamp  int64    // of the stored record
	Missed []string // members that did not respond
	// Newer is the record of a concurrent change that has superseded this one, or nil.
	Newer *Record
	// Caveat says why the change may not last, or may undo another one. It is usually "".
	Caveat string
}

// IsActive reports whether the record applies at a time.
func (r *Record) IsActive(now time.Time) bool {
	return !r.Removed && (r.Expires == 0 || now.UnixMilli() < r.Expires)
}

// retainUntil returns when members may prune the record. If they did so earlier, a member that was
// down could resurrect the record that it replaces.
func (r *Record) retainUntil() time.Time {
	switch {
	case r.Removed && r.Kept != 0:
		return time.UnixMilli(r.Kept)
	case r.Removed:
		return time.UnixMilli(r.Stamp).Add(keepReplaced)
	case r.Expires != 0:
		return time.UnixMilli(max(max(r.Expires, r.Stamp)+(24*time.Hour).Milliseconds(), r.Kept))
	}
	return time.UnixMilli(maxStamp)
}

// keepReplaced is how long a member may be down and still use its stored records. So a record that
// replaces another is retained for that long, or until the other would have been pruned anyway.
const keepReplaced = 90 * 24 * time.Hour

var uncountedKinds = []string{
	Policies, PastPolicies, MemberForgotten, LinkEpoch, AcceptedGap, Reset, RegionJoined, RegionAdmitted, RegionRetired, SentRule,
}

// Valid returns an error for the operator if the record is invalid.
func (r *Record) Valid() error {
	if err := transport.ValidKey([]byte(r.Key)); err != nil {
		return err
	}
	switch {
	case !r.isCounted() && !slices.Contains(uncountedKinds, r.Kind):
		return fmt.Errorf("kind %.20q: want override, block, revocation or policies", r.Kind)
	case len(r.Reason) > maxReason:
		return fmt.Errorf("reason: %d bytes; the maximum is %d", len(r.Reason), maxReason)
	case len(r.Author) > maxAuthor:
		return fmt.Errorf("author: %d bytes; the maximum is %d", len(r.Author), maxAuthor)
	case len(r.Policy) > maxName || len(r.Rule) > maxName:
		return fmt.Errorf("policy and rule names must be at most %d bytes", maxName)
	case len(r.Limits) > maxLimits:
		return fmt.Errorf("%d limits; the maximum is %d", len(r.Limits), maxLimits)
	case r.Kind == Override && len(r.Limits) == 0 && !r.Removed:
		return errors.New("an override needs at least one limit, such as 1000/1m")
	case r.Kind == Block && (len(r.Limits) > 0 || r.Extent != Extent{} || r.Policy != "" || r.Rule != ""):
		return errors.New("a block applies to all rules and takes no limits")
	case r.Policy == DirectPolicy && r.Rule != "":
		return errors.New("direct checks have no rules: omit the rule to select those of all applications, or name a key_prefix that has had a check")
	case r.Kind == Shadow && r.Expires == 0 && !r.Removed:
		return errors.New("shadow mode needs a duration, so that it cannot be forgotten")
	case r.KeepOthers && r.IsUnlimited():
		return errors.New("unlimited lifts all limits of a rule, so it keeps no others; select a rule instead")
	case r.InPlaceOf != "" && r.InPlaceOf != SameWindow && r.InPlaceOf != OnlyLimit:
		return fmt.Errorf("in_place_of %.20q: want %s or %s", r.InPlaceOf, SameWindow, OnlyLimit)
	case r.Kind == Policies:
		return r.validPolicies()
	}
	_, err := r.ParseLimits()
	if err == nil && r.OnTop != nil {
		return r.Top().Valid()
	}
	return err
}

// unlimited is the only limit of an override that lifts all limits.
const unlimited = "unlimited"

// IsUnlimited reports whether the record is an override that lifts all limits.
func (r *Record) IsUnlimited() bool { return len(r.Limits) == 1 && r.Limits[0] == unlimited }

// ReplacesAllRates reports whether the record is an override whose rates end all others of its rules.
func (r *Record) ReplacesAllRates() bool { return r.hasRate() && !r.MayKeepRates() }

// ParseLimits returns the limits of an override. An unlimited one has none. A concurrency limit keeps
// the rule's max, so it needs none.
func (r *Record) ParseLimits() (limits []bucket.Limit, err error) {
	if r.IsUnlimited() {
		return nil, nil
	}
	for _, text := range r.Limits {
		if text == transport.Blocked || strings.HasPrefix(text, "0/") || strings.HasPrefix(text, "0 ") {
			return nil, fmt.Errorf("limit %q: an override cannot deny every request; use stint block", text)
		}
		if strings.HasSuffix(text, " concurrent") {
			text += " max=1m"
		}
		l, err := bucket.Parse(text)
		switch {
		case text == unlimited:
			return nil, errors.New("unlimited cannot be combined with other limits")
		case err != nil:
			return nil, err
		case l.Unit == bucket.Slots && slices.ContainsFunc(limits, isConcurrencyLimit):
			return nil, fmt.Errorf("limit %q: an override has at most one concurrency limit", text)
		case l.RenewsOn != 0:
			return nil, fmt.Errorf("limit %q: an override keeps the rule's renewal day; omit renews_on", text)
		}
		limits = append(limits, l)
	}
	return limits, nil
}

func isConcurrencyLimit(l bucket.Limit) bool { return l.Unit == bucket.Slots }

// An entry is a record in the table.
type entry struct {
	Record
	indexKey string // see indexKeyOf
	raw      []byte // as it was received
	id       uint64 // hash of its identity
	sum      uint64 // hash of raw
	inactive bool   // it is a tombstone, or Prune found it expired; the index omits it
}

// keepOthersSentinel is appended to the limits of an override with KeepOthers, on the wire and on
// disk. A node that does not know it ignores the override, instead of lifting the other limits.
const keepOthersSentinel = "keep_others"

func newEntry(r *Record) (*entry, error) {
	stored := *r
	if r.KeepOthers {
		stored.Limits = append(slices.Clone(r.Limits), keepOthersSentinel)
	}
	raw, err := json.Marshal(&stored)
	if err != nil {
		return nil, err
	}
	return readEntry(raw, r.Files)
}

// readEntry decodes a record from a peer or from disk. It accepts kinds that this release does not
// know. known has files that the record may have too.
func readEntry(raw []byte, known Files) (*entry, error) {
	if len(raw) > maxLargeRecord {
		return nil, fmt.Errorf("record of %d bytes; the maximum is %d", len(raw), maxLargeRecord)
	}
	e := &entry{raw: raw, sum: hashBytes(raw)}
	encoded := struct {
		*Record
		Files []listedFile `json:"files"` // in place of Record.Files
	}{Record: &e.Record}
	err := json.Unmarshal(raw, &encoded)
	if err == nil {
		e.Files, err = decodeFiles(encoded.Files, known)
	}
	if err != nil {
		return nil, fmt.Errorf("read record: %w", err)
	}
	if (e.Kind == Override || e.Kind == Block || e.Kind == Revocation) && len(raw) > maxRecord {
		return nil, fmt.Errorf("%s of %d bytes; the maximum is %d", e.Kind, len(raw), maxRecord)
	}
	inRange := func(n int64) bool { return n >= 0 && n <= maxStamp }
	hasValidNumbers := inRange(e.Stamp) && inRange(e.Expires) && inRange(e.Kept) && inRange(e.Push)
	if e.Kind == "" || e.Key == "" || e.Stamp == 0 || !hasValidNumbers {
		return nil, errors.New("read record: missing kind, key or time")
	}
	if e.KeepOthers {
		e.Limits = slices.DeleteFunc(e.Limits, func(text string) bool { return text == keepOthersSentinel })
	}
	e.id, e.indexKey = hash(e.identity()), indexKeyOf(&e.Record)
	return e, nil
}

func (r *Record) identity() string {
	return r.Kind + "\x00" + r.Key + "\x00" + r.Policy + "\x00" + r.Rule
}

// Replaces reports whether two records have the same identity, so that a table keeps only the later one.
func (r *Record) Replaces(other *Record) bool { return r.identity() == other.identity() }

func hash(s string) uint64 { return hashBytes([]byte(s)) }

func hashBytes(b []byte) uint64 {
	h := sha256.Sum256(b)
	return binary.LittleEndian.Uint64(h[:])
}

// A version orders the records of one identity.
type version struct {
	Stamp int64  `json:"s"`
	Node  uint64 `json:"n"`
	Sum   uint64 `json:"h"`
}

func (e *entry) version() version { return version{e.Stamp, e.Node, e.sum} }

func (v version) newer(than version) bool {
	return cmp.Or(cmp.Compare(v.Stamp, than.Stamp), cmp.Compare(v.Node, than.Node), cmp.Compare(v.Sum, than.Sum)) > 0
}
