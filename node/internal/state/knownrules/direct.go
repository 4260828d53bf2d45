package knownrules

import (
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

const (
	// A DirectSet has up to sets × ways kinds of counters. Programs rarely use more than ten.
	sets = 64
	ways = 4
	// maxDirectVariants bounds the limits of one kind, because each customer may have another COUNT.
	maxDirectVariants = 8
)

// A DirectSet remembers the limits that direct checks have brought to this node since it started. It is a
// set-associative cache. The zero value is empty. It is safe for concurrent use.
type DirectSet struct {
	slots [sets][ways]atomic.Pointer[kind]
}

// A kind has limits that use the same counter of a key, such as 3/1h and 100/1h. Only isIdle changes.
type kind struct {
	scope    uint64
	policy   string
	rule     string
	variants []bucket.Limit
	// isIdle says that no check has used it since the last TakeUsed.
	isIdle atomic.Bool
}

// Add remembers a limit. For a known one it writes once after each TakeUsed. Of two concurrent additions one may be
// lost, until the next check with that limit.
func (s *DirectSet) Add(l *transport.Limit) {
	set := &s.slots[l.Scope%sets]
	for i := range set {
		k := set[i].Load()
		switch {
		case k == nil:
			set[i].Store(newKind(l, nil))
		case k.scope != l.Scope:
			continue
		case len(k.variants) < maxDirectVariants && !k.has(l):
			set[i].Store(newKind(l, k.variants))
		case k.isIdle.Load():
			k.isIdle.Store(false)
		}
		return
	}
	set[rand.IntN(ways)].Store(newKind(l, nil))
}

func (k *kind) has(l *transport.Limit) bool {
	for i := range k.variants {
		if v := &k.variants[i]; v.Count == l.Count && v.Burst == l.Burst {
			return true
		}
	}
	return false
}

func newKind(l *transport.Limit, others []bucket.Limit) *kind {
	return &kind{scope: l.Scope, policy: l.Policy, rule: l.Rule, variants: append(slices.Clip(others), l.Limit)}
}

// A DirectLimit is a remembered limit, as nodes report it to each other.
type DirectLimit struct {
	// Policy is empty unless the limit came with one of Envoy's descriptors.
	Policy string `json:"policy,omitempty"`
	// Rule is transport.Inline, or the rule whose limits that of a descriptor has replaced.
	Rule string `json:"rule"`
	Text string `json:"text"`
	// Scope does not always follow from Text: a gubernator deadline has its own.
	Scope uint64 `json:"scope"`
}

// List returns all limits. The result is never nil.
func (s *DirectSet) List() []DirectLimit { return s.list(func(*kind) bool { return true }) }

// TakeUsed returns the limits of the counters that checks have used since its last call.
func (s *DirectSet) TakeUsed() []DirectLimit {
	return s.list(func(k *kind) bool { return !k.isIdle.Swap(true) })
}

func (s *DirectSet) list(includes func(*kind) bool) []DirectLimit {
	list := []DirectLimit{}
	for i := range sets * ways {
		if k := s.slots[i/ways][i%ways].Load(); k != nil && includes(k) {
			for _, l := range k.variants {
				list = append(list, DirectLimit{k.policy, k.rule, l.String(), k.scope})
			}
		}
	}
	return list
}

// ParseDirect returns the distinct limits of some nodes' lists. It skips those of a later release.
func ParseDirect(list []DirectLimit) (limits []transport.Limit) {
	seen := map[DirectLimit]bool{}
	for _, sent := range list {
		if parsed, err := bucket.Parse(sent.Text); err == nil && !seen[sent] {
			seen[sent] = true
			l := transport.NewLimit(sent.Policy, sent.Rule, parsed)
			l.Scope = sent.Scope
			limits = append(limits, l)
		}
	}
	return limits
}
