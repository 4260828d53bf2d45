package usagehistory

import (
	"cmp"
	"context"
	"slices"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A limit in code may count one caller under a value and under its hash. If a report's range has both keys, all its
// periods show the readable one. The keys are stored apart, and may be in different parts.

// mayHaveTwoKeys reports whether a response may have a caller with two keys, or lack one of them.
func (f *fetching) mayHaveTwoKeys(s *usage.Sums) bool {
	if f.ByRule {
		return false
	}
	if f.Key == "" && f.keys == allKeys {
		return slices.ContainsFunc(s.Entries, func(e usage.Entry) bool { return usage.IsHashedInCode(e.Key, e.Rule) })
	}
	isInCode := func(r usage.RuleTotal) bool { return r.Policy == codekey.Policy }
	return (f.Key == "" || codekey.Hashed(f.Key) != "") && slices.ContainsFunc(s.Rules, isInCode)
}

// findReadableKeys reads the limits in code of the whole range, part by part.
func (g *reporter) findReadableKeys(ctx context.Context) (found usage.ReadableKeys, err error) {
	whole := interval{from: g.readFrom, to: g.readTo, spans: spansOf(g.readFrom, minTime(g.readTo, g.now), g.now)}
	filters := []filter{{policy: codekey.Policy}}
	if g.Key != "" {
		filters = []filter{{g.Key, codekey.Policy}, {codekey.Hashed(g.Key), codekey.Policy}}
	}
	found = usage.FindReadableKeys(func(yield func(string, usage.Rule) bool) {
		for _, only := range filters {
			err = cmp.Or(err, eachPart(allKeys, func(keys part) error {
				f, err := g.fetchOnly(ctx, whole, keys, only)
				if err != nil {
					return err
				}
				for _, total := range f.totals {
					for _, e := range total.All().Entries {
						yield(e.Key, e.Rule) // FindReadableKeys reads them all
					}
				}
				return nil
			}))
		}
	})
	return found, err
}

// maxKeyQueries is the number of hashed keys up to which each has a query. One for all limits in code is larger.
const maxKeyQueries = 4

// hashesElsewhere returns the queries for the keys for which isElsewhere holds.
func (f *fetching) hashesElsewhere() (queries []target) {
	for hashed := range f.readable {
		if !f.isElsewhere(hashed) {
			continue
		}
		if len(queries) == maxKeyQueries {
			return []target{{filter{policy: codekey.Policy}, allKeys, true}}
		}
		queries = append(queries, target{filter{hashed, codekey.Policy}, allKeys, true})
	}
	return queries
}

// isElsewhere reports whether a key is a hash that belongs to a row of this round, and that its query does not select.
func (f *fetching) isElsewhere(key string) bool {
	readable, isHash := f.readable[key]
	return isHash && f.keys.has(readable) && (f.Key != "" || !f.keys.has(key))
}
