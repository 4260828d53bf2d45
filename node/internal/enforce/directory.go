package enforce

import (
	"bytes"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Directory finds the overrides and blocks of a key. A key may contain a secret in plain text,
// while records have only its hash, so the directory also tries the key's other spellings. Checks
// and the admin API share it. It implements policy.Blocks.
type Directory struct {
	Table    *overrides.Table
	Facts    facts.Facts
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
	return d.Table.Find(d.appendConcealed(keys, key)...)
}

// appendConcealed appends a key with its value hashed, if a record may have it so. An operator's bare
// value is stored that way if it may be a secret.
func (d *Directory) appendConcealed(keys [][]byte, key []byte) [][]byte {
	name, value, _ := bytes.Cut(key, []byte("="))
	if !d.Table.HasHashedValues(name) || bytes.HasPrefix(value, []byte("sha256:")) {
		return keys
	}
	return append(keys, []byte(caller.Conceal(string(key), d.Hash)))
}

// forCodeKey is forPolicyKey for a limit in code. The store of a library may know only a part of the
// caller's value, or only its network.
func (d *Directory) forCodeKey(rule string, key []byte, keys ...[]byte) *overrides.Match {
	if len(d.HashKey) > 0 && bytes.HasPrefix(key, []byte(codekey.Prefix)) && d.Table.HasHashedValues([]byte("key")) {
		if hashed := codekey.OfSecret(string(key)); hashed != string(key) { // records in code do not use the hash key
			keys = append(keys, []byte(hashed))
		}
	}
	if d.Table.HasSlashedKeys() && strings.Contains(rule, "/") {
		for _, whole := range codekey.Rejoined(rule, string(key)) {
			keys = d.appendConcealed(append(keys, []byte(whole)), []byte(whole))
		}
	}
	match := d.forPolicyKey(key, keys...)
	network, isWide := codekey.WideNetwork(key)
	if !isWide {
		return match
	}
	// No address in the network may free it from a block, so their overrides come last.
	var blocks, others *overrides.Match
	for _, inner := range d.Table.WithinNetwork(network) {
		if inner.Block != nil {
			blocks = &overrides.Match{Block: inner.Block, Wider: blocks}
		}
		others = inner.Then(others)
	}
	return blocks.Then(match.Then(others))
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
	return d.Table.Find(d.appendConcealed(keys, key)...)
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
	return max(d.Facts.Revocation(key), d.Facts.Revocation(d.Hash(key)), d.Facts.Revocation(beforeHashKey))
}

func (d *Directory) Attributes() map[string][][]string { return d.Table.BlockedAttributes() }

func (d *Directory) Blocked(key []byte) bool {
	match := d.forPolicyKey(key)
	return match != nil && match.BlockAt(d.Table.Now()) != nil
}

// InShadow reports whether an operator has put a limit into shadow mode.
func (d *Directory) InShadow(l *transport.Limit) bool { return d.Table.InShadow(l) }

// HasWildcards and WildcardOf let a policy match wildcards against credentials, which checks have only as hashes.
func (d *Directory) HasWildcards() bool { return d.Table.HasWildcards() }

func (d *Directory) WildcardOf(key []byte) []byte { return d.Table.WildcardOf(key) }
