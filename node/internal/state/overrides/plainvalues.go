package overrides

import (
	"bytes"
	"sync"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A record may have a credential in plain text while checks have only its hash: it is from an earlier release, or
// the node does not know the program's policy. Such a record stays as it is, because other members may still need
// it so. The table remembers the hashes of its values instead.

// plainValues maps the part of a key that has a hash to the part that a record has: api_key=sha256:… to api_key=abc.
type plainValues struct {
	hashers []caller.Hasher // plain SHA-256, which programs use, and the cluster's if it differs
	base    *plainValues    // in a preview, those of its table

	mu     sync.RWMutex
	byHash map[string]plainValue
}

type plainValue struct {
	part    string
	records int // how many active ones have it
}

// plainValueBytes is the heap usage of an entry in plainValues.byHash, apart from its name.
const plainValueBytes = 140

func newPlainValues(hashKey []byte) *plainValues {
	p := &plainValues{hashers: []caller.Hasher{{}}, byHash: map[string]plainValue{}}
	if len(hashKey) > 0 {
		p.hashers = append(p.hashers, caller.NewHasher(hashKey))
	}
	return p
}

// eachPlainPart calls f with the parts of the record's key whose value may be a credential.
func (r *Record) eachPlainPart(f func(caller.Part)) {
	if r.Kind != Override && r.Kind != Block {
		return
	}
	for part := range caller.Parts(r.Key) {
		if part.Name != "ip" && !caller.IsHashed(part.Value) {
			f(part)
		}
	}
}

// count adds n to the number of active records that have the values of r. It returns the change in memory.
func (p *plainValues) count(r *Record, n int) (growth int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.eachPlainPart(func(part caller.Part) {
		for i := range p.hashers {
			hashed := part.Name + "=" + p.hashers[i].Of([]byte(part.Value))
			if records := p.byHash[hashed].records + n; records > 0 {
				p.byHash[hashed] = plainValue{part: part.Text, records: records}
			} else {
				delete(p.byHash, hashed)
			}
			growth += int64(n * (plainValueBytes + len(part.Name)))
		}
	})
	return growth
}

func (p *plainValues) get(hashed []byte) (part string, ok bool) {
	p.mu.RLock()
	value, ok := p.byHash[string(hashed)]
	p.mu.RUnlock()
	if !ok && p.base != nil {
		return p.base.get(hashed)
	}
	return value.part, ok
}

// plainKey returns a key with the records' values in place of its hashes. It returns nil without allocating if no
// record has one of them.
func (p *plainValues) plainKey(key []byte) (plain []byte) {
	const marker = "=" + caller.HashPrefix
	copied := 0
	for next := 0; ; {
		i := bytes.Index(key[next:], []byte(marker))
		end := next + i + len("=") + caller.HashedLen
		if i < 0 || end > len(key) {
			break
		}
		start := bytes.LastIndexByte(key[:next+i], ',') + 1
		if part, ok := p.get(key[start:end]); ok && (end == len(key) || key[end] == ',') {
			plain, copied = append(append(plain, key[copied:start]...), part...), end
		}
		next = end
	}
	if plain == nil {
		return nil
	}
	return append(plain, key[copied:]...)
}

// PlainKey returns the key that records may have in place of one with hashes, or "".
func (t *Table) PlainKey(key string) string { return string(t.plain.plainKey([]byte(key))) }

// HasWildcards reports whether an override or a block has a wildcard.
func (t *Table) HasWildcards() bool { return len(t.index.Load().groups) > 0 }

// HasWildcardInCode reports whether an active record with a wildcard applies to a limit in code.
func (t *Table) HasWildcardInCode(l *transport.Limit) bool {
	groups := t.index.Load().groups
	for i := range groups {
		if g := &groups[i]; bytes.HasPrefix(g.key, []byte(codekey.Prefix)) {
			if now := t.Now(); g.match.BlockAt(now) != nil || g.match.LimitsAt(l, now) != nil {
				return true
			}
		}
	}
	return false
}

// WildcardOf returns the key of the most specific such record that matches a key, or nil. The caller must not
// modify it.
func (t *Table) WildcardOf(key []byte) []byte {
	groups := t.index.Load().groups
	for i := range groups {
		if groups[i].Has(key) {
			return groups[i].key
		}
	}
	return nil
}
