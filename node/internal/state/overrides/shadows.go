package overrides

import (
	"slices"

	"github.com/stint-limiter/stint/transport"
)

// ShadowKey is the key of every Shadow record, because shadow mode applies to all callers. Policy and
// Rule tell the records apart.
const ShadowKey = "*"

// shadowRecords returns the Shadow records for the next index.
func (t *Table) shadowRecords() (list []*Record) {
	for _, e := range t.byIndexKey[ShadowKey] {
		if e.Kind == Shadow && !e.inactive {
			list = append(list, e.Record)
		}
	}
	return list
}

// HasShadows reports whether any rule may be in shadow mode.
func (t *Table) HasShadows() bool { return len(t.index.Load().shadows) > 0 }

// InShadow reports whether a limit is in shadow mode now. It takes no lock.
func (t *Table) InShadow(l *transport.Limit) bool {
	return slices.ContainsFunc(t.index.Load().shadows, func(r *Record) bool { return r.Shadows(l) && r.IsActive(t.Now()) })
}

// Shadows reports whether the record puts a limit into shadow mode. `limits: blocked` is a block, so it
// holds unless the record names its rule.
func (r *Record) Shadows(l *transport.Limit) bool {
	switch {
	case r.Kind != Shadow:
		return false
	case l.Policy == "":
		return r.Policy == DirectPolicy && IsDirect(l)
	case !r.coversPolicyOf(l):
		return false
	}
	return r.Rule == l.Rule || (r.Rule == "" && !l.IsBlock())
}
