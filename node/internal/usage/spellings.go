package usage

import (
	"iter"

	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// ReadableKeys has the keys of limits in code by their hashes, for the callers that were counted under both. Such a
// caller is shown in one row, under the readable key.
type ReadableKeys map[string]string

// IsHashedInCode reports whether a row may have a readable key too.
func IsHashedInCode(key string, r Rule) bool {
	return r.Policy == codekey.Policy && codekey.IsHashed(key)
}

// FindReadableKeys calls rows once for the hashed keys, and again for the readable ones if there are any.
func FindReadableKeys(rows iter.Seq2[string, Rule]) ReadableKeys {
	isCounted := map[string]bool{}
	for key, r := range rows {
		if IsHashedInCode(key, r) {
			isCounted[key] = true
		}
	}
	found := ReadableKeys{}
	if len(isCounted) == 0 {
		return found
	}
	for key, r := range rows {
		if r.Policy != codekey.Policy {
			continue
		}
		if hashed := codekey.Hashed(key); isCounted[hashed] {
			found[hashed] = key
		}
	}
	return found
}

// Of returns the key under which a row is shown.
func (keys ReadableKeys) Of(key string, r Rule) string {
	if readable, isKnown := keys[key]; isKnown && r.Policy == codekey.Policy {
		return readable
	}
	return key
}

// Rename gives entries the keys under which they are shown. A Total then adds them up.
func (keys ReadableKeys) Rename(entries []Entry) {
	for i := range entries {
		entries[i].Key = keys.Of(entries[i].Key, entries[i].Rule)
	}
}
