// Package replicatest has helpers for the tests of a kind of record.
package replicatest

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// CheckMerge fails the test unless the kind's merge is idempotent, commutative and associative. Its records differ in
// their headers and in the fields that body returns, which may be nil.
func CheckMerge(t *testing.T, kind *replica.Kind, body func(*rand.Rand) map[string]any) {
	t.Helper()
	plain := *kind
	plain.Index = nil
	random := rand.New(rand.NewPCG(1, 2))
	generate := func() *replica.Entry {
		// The ranges are small, so that each field is often equal.
		fields := map[string]any{
			"kind": kind.Name, "key": "k", "stamp": 1 + random.IntN(3), "node": random.IntN(3),
			"removed": random.IntN(3) == 0, "reason": []string{"a", "b"}[random.IntN(2)],
		}
		if body != nil {
			for name, value := range body(random) {
				fields[name] = value
			}
		}
		raw, _ := json.Marshal(fields)
		store := replica.New(replica.Config{})
		store.Register(&plain)
		accepted, err := store.Merge(time.UnixMilli(1), []json.RawMessage{raw})
		if err != nil || len(accepted) != 1 {
			t.Fatalf("Merge(%s) = %d records, %v; want one", raw, len(accepted), err)
		}
		return accepted[0]
	}
	merge := kind.Merge
	for range 500 {
		a, b, c := generate(), generate(), generate()
		if mustBeLatest := kind.Effect == replica.SetsLimits || kind.Effect == replica.Denies; mustBeLatest && merge(a, b) != replica.Latest(a, b) {
			t.Fatalf("the effect of %s needs the merge Latest", kind.Name)
		}
		for law, sides := range map[string][2]*replica.Entry{
			"idempotent":  {merge(merge(a, b), b), merge(a, b)},
			"commutative": {merge(a, b), merge(b, a)},
			"associative": {merge(merge(a, b), c), merge(a, merge(b, c))},
		} {
			if string(sides[0].Raw()) != string(sides[1].Raw()) {
				t.Fatalf("the merge of %s is not %s for\n%s\n%s\n%s", kind.Name, law, a.Raw(), b.Raw(), c.Raw())
			}
		}
	}
}
