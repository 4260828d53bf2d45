package overrides

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A policy reads an attribute only if a rule needs it, or while a block names it. So the table
// keeps track of the attribute names in the keys of its blocks.

// BlockedAttributes returns the attribute names of the blocked keys, indexed by the first name. It
// implements policy.Blocks. The caller must not modify the map.
func (t *Table) BlockedAttributes() map[string][][]string { return t.index.Load().attributes }

// HasHashedKeys reports whether a record has the hash of a whole key in place of that key.
func (t *Table) HasHashedKeys() bool { return t.index.Load().hashedKeys }

// isFoundByHash reports whether the key of a direct check must be hashed to find the record.
func (r *Record) isFoundByHash() bool {
	return (r.Kind == Block || r.Policy == DirectPolicy) && strings.HasPrefix(r.Key, caller.HashPrefix)
}

// HasHashedValues reports whether a record has a hash in place of the value of an attribute.
func (t *Table) HasHashedValues(name []byte) bool {
	return t.index.Load().hashedNames[string(name)] > 0
}

// hashedName returns NAME if the key of an override or a block is NAME=sha256:…, and otherwise "".
func (r *Record) hashedName() string {
	if name, value, _ := strings.Cut(r.Key, "="); strings.HasPrefix(value, caller.HashPrefix) {
		return name
	}
	return ""
}

// WithHashes returns how many active records have a hashed secret.
func (t *Table) WithHashes(now time.Time) (records int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for e := range t.entries {
		if e.IsActive(now) && strings.Contains(e.Key, caller.HashPrefix) {
			records++
		}
	}
	return records
}

// HasSlashedKeys reports whether a record may be for one of the keys of codekey.Rejoined.
func (t *Table) HasSlashedKeys() bool { return t.index.Load().slashedKeys }

func (r *Record) mayHaveSlash() bool {
	return strings.HasPrefix(r.Key, codekey.Prefix) && (strings.Contains(r.Key, "/") || r.hashedName() != "")
}

// Names returns the attribute names in the record's key, separated by commas.
func (r *Record) Names() string { return namesOf(r.Key) }

// namesOf returns the attribute names of a key, separated by commas, or "" if it has none.
func namesOf(key string) string {
	var names []string
	for rest := key; rest != ""; {
		name, value, ok := strings.Cut(rest, "=")
		if !ok || strings.ContainsAny(name, ",#") {
			return ""
		}
		names = append(names, name)
		_, rest, ok = caller.Unquote(value)
		if !ok {
			_, rest, _ = strings.Cut(value, ",")
		}
	}
	return strings.Join(names, ",")
}

// countNames adds n to the number of blocks that have the same names as the block in match, which
// may be nil. It reports whether the names have appeared or disappeared.
func (t *Table) countNames(match *Match, n int) (changed bool) {
	if match == nil || match.Block == nil {
		return false
	}
	names := namesOf(match.Block.Key)
	if names == "" {
		return false
	}
	t.names[names] += n
	if t.names[names] == 0 {
		delete(t.names, names)
		return true
	}
	return t.names[names] == n
}

// indexNames puts the counted names into the next index.
func (t *Table) indexNames(next *index) {
	next.attributes = map[string][][]string{}
	for _, joined := range slices.Sorted(maps.Keys(t.names)) {
		names := strings.Split(joined, ",")
		next.attributes[names[0]] = append(next.attributes[names[0]], names)
	}
}
