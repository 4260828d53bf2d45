package overrides

import (
	"maps"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
)

// A Ruling is what operators' changes make of a check with the limits of one rule.
type Ruling struct {
	// Block denies the check, and Override is the one that wins. Either may be nil.
	Block, Override *Record
	// Limits are those that apply.
	Limits   []transport.Limit
	InShadow bool
}

// Preview returns a table in which checks find what they would find after some changes. It serves only
// that purpose. The changes never expire in it, so that a short one shows too.
func (t *Table) Preview(changes []Record) *Table {
	preview := NewTable(t.store, nil)
	t.mu.Lock()
	defer t.mu.Unlock()
	preview.index.Store(t.index.Load())
	preview.plain.hashers, preview.plain.base = t.plain.hashers, t.plain
	preview.names = maps.Clone(t.names)
	preview.activeHashedNames = maps.Clone(t.activeHashedNames)
	preview.activeDirect, preview.activeHashed, preview.activeSlashed = t.activeDirect, t.activeHashed, t.activeSlashed
	for _, r := range changes {
		layers := r.Layers()
		for _, layer := range layers {
			layer.Expires, layer.Stamp = 0, replica.Forever
		}
		r = Stacked(layers)
		e := newEntry(&r, nil)
		if preview.byIndexKey[e.indexKey] == nil {
			preview.byIndexKey[e.indexKey] = slices.Clone(t.byIndexKey[e.indexKey])
		}
		if old := preview.entryOf(&r); old != nil {
			preview.remove(old)
		}
		preview.add(e)
	}
	preview.publish()
	return preview
}
