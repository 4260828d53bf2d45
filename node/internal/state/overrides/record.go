package overrides

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/replica"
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
)

// A Record is an override, a block or a shadow mode.
//
// Its Key is written as `stint policy key` and /v1/explain write it: user=42. Its Policy and Rule select the rules to
// which it applies. Empty means all that count by the key. See also DirectPolicy.
type Record struct {
	replica.Header
	// Group says that Key matches many callers: ip=203.0.113.0/24, user=corp-*.
	Group bool `json:"group,omitempty"`
	// Limits are those of an override.
	Limits []string `json:"limits,omitempty"`
	Extent
	// OnTop is the layer that ends first, or nil. Between has any further ones, from the top down (layer.go).
	OnTop   *Layer  `json:"on_top,omitempty"`
	Between []Layer `json:"between,omitempty"`
	// Afterward is as in Layer.
	Afterward []string `json:"afterward,omitempty"`
	// OfPolicy says that a policy of the nodes matched the record when it was made. Without it, a key
	// that no policy knows may be that of a direct check.
	OfPolicy bool `json:"of_policy,omitempty"`
	// Former has limits of the overrides that this one has replaced (counters.go).
	Former []string `json:"former,omitempty"`
	// Unmatched says why the record matches nothing since the policies have changed. Only the admin API sets it.
	Unmatched string `json:"unmatched,omitempty"`
}

// maxRecord bounds an encoded override or block.
const maxRecord = 16 << 10

// decode implements replica.Kind.Decode.
func decode(raw []byte) (replica.Value, error) {
	r := new(Record)
	err := json.Unmarshal(raw, r)
	if r.KeepOthers { // stored records may repeat that among their limits
		r.Limits = slices.DeleteFunc(r.Limits, func(text string) bool { return text == "keep_others" })
	}
	return r, err
}

// Valid returns an error for the operator if the record is invalid.
func (r *Record) Valid() error {
	if err := cmp.Or(transport.ValidKey([]byte(r.Key)), r.Header.Valid()); err != nil {
		return err
	}
	switch {
	case r.Kind != Override && r.Kind != Block && r.Kind != Shadow:
		return fmt.Errorf("kind %.20q: want override, block or shadow", r.Kind)
	case len(r.Limits) > transport.MaxLimits:
		return fmt.Errorf("%d limits; the maximum is %d", len(r.Limits), transport.MaxLimits)
	case r.Kind == Override && len(r.Limits) == 0 && !r.Removed:
		return errors.New("an override needs at least one limit, such as 1000/1m")
	case r.Kind == Block && (len(r.Limits) > 0 || !r.Equal(Extent{}) || r.Policy != "" || r.Rule != ""):
		return errors.New("a block applies to all rules and takes no limits")
	case r.Policy == DirectPolicy && r.Rule != "":
		return errors.New("direct checks have no rules: omit the rule to select those of all applications, or name a key_prefix that has had a check")
	case r.Kind == Shadow && r.Expires == 0 && !r.Removed:
		return errors.New("shadow mode needs a duration, so that it cannot be forgotten")
	case r.KeepOthers && r.IsUnlimited():
		return errors.New("unlimited lifts all limits of a rule, so it keeps no others; select a rule instead")
	case r.InPlaceOf != "" && r.InPlaceOf != SameWindow && r.InPlaceOf != OnlyLimit:
		return fmt.Errorf("in_place_of %.20q: want %s or %s", r.InPlaceOf, SameWindow, OnlyLimit)
	}
	_, err := r.ParseLimits()
	if r.OnTop != nil {
		for _, layer := range r.Layers() {
			err = cmp.Or(err, layer.Valid())
		}
	}
	return err
}

// unlimited is the only limit of an override that lifts all limits.
const unlimited = "unlimited"

// IsUnlimited reports whether the record is an override that lifts all limits.
func (r *Record) IsUnlimited() bool { return len(r.Limits) == 1 && r.Limits[0] == unlimited }

// ReplacesAllRates reports whether the record is an override whose rates end all others of its rules.
func (r *Record) ReplacesAllRates() bool { return r.hasRate() && !r.MayKeepRates() }

// ExemptsFromBlocks reports whether the record is an override that exempts its key from the block of a wider group.
func (r *Record) ExemptsFromBlocks() bool {
	return r.Kind == Override && r.Policy == "" && r.Rule == "" && !r.YieldsToBlocks
}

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

// Describe says what the record does, and who has set it.
func (r *Record) Describe() string {
	what := "the block"
	switch {
	case r.Removed:
		what = "the removal"
	case r.Kind == Shadow:
		what = "shadow mode"
	case r.Kind == Override:
		what = strings.Join(r.Limits, ", ")
	}
	if r.Author != "" {
		what += " by " + r.Author
	}
	return what
}

// SetsSameAs implements replica.Rule.
func (r *Record) SetsSameAs(v replica.Value) bool {
	other := v.(*Record)
	return r.Expires == other.Expires && slices.Equal(r.Limits, other.Limits) && r.Equal(other.Extent)
}

// LogEntry implements replica.Loggable.
func (r *Record) LogEntry() (message string, args []any) {
	args = []any{"key", r.Key}
	if len(r.Limits) > 0 {
		args = append(args, "limits", strings.Join(r.Limits, ", "))
	}
	if r.ReplacesAllRates() {
		args = append(args, "replace_all", true)
	}
	return r.Kind, args
}
