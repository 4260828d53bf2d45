package enforce

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Directory finds the overrides and blocks of a key. A key may contain a secret in plain text,
// while records have only its hash, so the directory also tries the key's other spellings. Checks
// and the admin API share it. It implements policy.Blocks.
type Directory struct {
	Table    *overrides.Table
	Policies func() []*policy.Policy
	HashKey  []byte
}

// forPolicyKey returns the records for a key that a policy built, or nil. keys are other keys of
// the same check, and take precedence.
func (d *Directory) forPolicyKey(key []byte, keys ...[]byte) *overrides.Match {
	keys = append(append(make([][]byte, 0, 4), keys...), key)
	for _, p := range d.Policies() {
		if hashed := p.HashedKey(key); hashed != nil {
			keys = append(keys, hashed)
		}
	}
	return d.Table.Find(keys...)
}

// ForClientKey is like forPolicyKey, for a key that a client or an operator wrote.
func (d *Directory) ForClientKey(key []byte, keys ...[]byte) *overrides.Match {
	keys = append(append(make([][]byte, 0, 4), keys...), key)
	for _, p := range d.Policies() {
		for _, spelling := range p.KeysOf(key, 0) {
			keys = append(keys, []byte(spelling))
		}
	}
	if d.Table.HasHashedKeys() {
		keys = append(keys, []byte(d.Hash(string(key))))
	}
	return d.Table.Find(keys...)
}

// anyBlock represents all blocks on an attribute in the response to a probe.
var anyBlock = &overrides.Match{Block: &overrides.Record{Kind: overrides.Block}}

// forProbe tells a client whether an attribute has any blocks. See caller.BlockProbe.
func (d *Directory) forProbe(attribute []byte) *overrides.Match {
	isSingle := func(names []string) bool { return len(names) == 1 }
	if slices.ContainsFunc(d.Table.BlockedAttributes()[string(attribute)], isSingle) {
		return anyBlock
	}
	return nil
}

// Hash returns the key under which a record is stored for a text that may be a secret.
func (d *Directory) Hash(text string) string { return policy.HashSecret(d.HashKey, []byte(text)) }

// HashKeyName returns a text that is equal for equal hash keys, and does not reveal a strong one.
func (d *Directory) HashKeyName() string { return d.Hash("the name of the hash key") }

// Revocation returns the stamp of the newest revocation of a key's links, or 0.
func (d *Directory) Revocation(key string) int64 {
	beforeHashKey := policy.HashSecret(nil, []byte(key))
	return max(d.Table.Revocation(key), d.Table.Revocation(d.Hash(key)), d.Table.Revocation(beforeHashKey))
}

func (d *Directory) Attributes() map[string][][]string { return d.Table.BlockedAttributes() }

func (d *Directory) Blocked(key []byte) bool {
	match := d.forPolicyKey(key)
	return match != nil && match.BlockAt(time.Now()) != nil
}

// InShadow reports whether an operator has put a limit into shadow mode.
func (d *Directory) InShadow(l *transport.Limit) bool { return d.Table.InShadow(l) }
