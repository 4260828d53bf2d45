package overrides

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// A counter outlives the override that has started it, and counts again under the next one with its
// window. So that a reset can find it, the table remembers which kinds of counters overrides have used.

const (
	// maxCounterKinds bounds the additional peeks of a reset. The kind that was stored longest ago makes room.
	maxCounterKinds = 32
	// maxFormer bounds Record.Former, which carries the kinds over a restart.
	maxFormer = 4
)

// CounterKinds returns one rate limit for each kind of counter that overrides use or have used.
func (t *Table) CounterKinds() []bucket.Limit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.counterKinds)
}

func (t *Table) noteCounterKinds(r *Record) {
	for _, l := range r.rates() {
		t.counterKinds = append(slices.DeleteFunc(t.counterKinds, sharesCounterWith(l)), l)
		t.counterKinds = t.counterKinds[max(len(t.counterKinds)-maxCounterKinds, 0):]
	}
}

func sharesCounterWith(l bucket.Limit) func(bucket.Limit) bool {
	scope := l.Scope("", "")
	return func(other bucket.Limit) bool { return other.Scope("", "") == scope }
}

// rates returns the present and former rate limits of a record.
func (r *Record) rates() (limits []bucket.Limit) {
	texts := slices.Clone(r.Former)
	for _, layer := range r.Layers() {
		texts = append(texts, layer.Limits...)
	}
	for _, text := range texts {
		if l, err := bucket.Parse(text); err == nil && !isConcurrencyLimit(l) {
			limits = append(limits, l)
		}
	}
	return limits
}

// Inherit implements replica.Heir. It fills Former.
func (r *Record) Inherit(old replica.Value) {
	r.Former = nil
	for _, l := range old.(*Record).rates() {
		if len(r.Former) < maxFormer && !slices.ContainsFunc(r.rates(), sharesCounterWith(l)) {
			r.Former = append(r.Former, l.String())
		}
	}
}
