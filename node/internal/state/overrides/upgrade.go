package overrides

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport/policy"
)

// ListRulesOfStored lists the rules of the overrides that a release up to 0.12.0 has stored, so that they keep the
// effect that they have under these policies. It reports whether it has changed a record.
//
// A record keeps its stamp, so any change by an operator wins over the result, wherever it was made. Nodes with the
// same policies get the same result.
func (t *Table) ListRulesOfStored(now time.Time, policies []*policy.Policy) (hasChanged bool, err error) {
	isUnlisted := func(r *Record) bool {
		return r.SkipsNarrowRules && !r.Inherits && r.ForRules == nil && r.NotForRules == nil
	}
	var stored []*Record
	t.mu.Lock()
	for e := range t.entries {
		if !e.inactive && e.OfPolicy && slices.ContainsFunc(e.Layers(), isUnlisted) {
			stored = append(stored, e.Record)
		}
	}
	t.mu.Unlock()

	const batch = 1000 // bounds the memory, and the time for which the store is locked
	for records := range slices.Chunk(stored, batch) {
		var raws []json.RawMessage
		for _, r := range records {
			layers := new(*r).Layers()
			for _, layer := range layers {
				if isUnlisted(layer) {
					layer.ListRules(policies, &Extent{})
				}
			}
			if slices.ContainsFunc(layers, isUnlisted) { // this node lacks its policy
				continue
			}
			listed := Stacked(layers)
			listed.Node++ // decides between equal stamps
			raw, err := json.Marshal(&listed)
			if err != nil {
				return hasChanged, fmt.Errorf("encode an override: %w", err)
			}
			raws = append(raws, raw)
		}
		var accepted []*replica.Entry
		accepted, err = t.store.Merge(now, raws)
		hasChanged = hasChanged || len(accepted) > 0
		if err != nil {
			return hasChanged, err
		}
	}
	return hasChanged, nil
}
