package server

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport/policy"
)

// A directory finds the overrides and blocks of a key. A key may have a secret in clear, while
// records have only its hash, so the directory also looks for the key's other spellings. Checks and
// the operator's views share it. It implements policy.Blocks.
type directory struct {
	table    *overrides.Table
	policies func() []*policy.Policy
	hashKey  []byte
}

// ofRule returns the records for a key that a policy has written, or nil. keys are other names of
// the same check, which come first.
func (d *directory) ofRule(key []byte, keys ...[]byte) *overrides.Said {
	keys = append(append(make([][]byte, 0, 4), keys...), key)
	for _, p := range d.policies() {
		if hashed := p.HashedKey(key); hashed != nil {
			keys = append(keys, hashed)
		}
	}
	return d.table.Find(keys...)
}

// ofProgram is ofRule for a key that a program has written.
func (d *directory) ofProgram(key []byte, keys ...[]byte) *overrides.Said {
	keys = append(append(make([][]byte, 0, 4), keys...), key)
	for _, p := range d.policies() {
		for _, spelling := range p.KeysOf(key, 0) {
			keys = append(keys, []byte(spelling))
		}
	}
	if d.table.HasHashedKeys() {
		keys = append(keys, []byte(d.hash(string(key))))
	}
	return d.table.Find(keys...)
}

// anyBlock stands for the blocks of an attribute in the answer to a probe.
var anyBlock = &overrides.Said{Block: &overrides.Record{Kind: overrides.Block}}

// ofProbe answers a program that asks whether an attribute has blocks. See caller.BlockProbe.
func (d *directory) ofProbe(attribute []byte) *overrides.Said {
	isSingle := func(names []string) bool { return len(names) == 1 }
	if slices.ContainsFunc(d.table.BlockedAttributes()[string(attribute)], isSingle) {
		return anyBlock
	}
	return nil
}

// hash returns the key under which a record is stored for a text that may be a secret.
func (d *directory) hash(text string) string { return policy.HashSecret(d.hashKey, []byte(text)) }

// revocation returns the stamp of the newest revocation of a key's links, or 0.
func (d *directory) revocation(key string) int64 {
	beforeHashKey := policy.HashSecret(nil, []byte(key))
	return max(d.table.Revocation(key), d.table.Revocation(d.hash(key)), d.table.Revocation(beforeHashKey))
}

func (d *directory) Attributes() map[string][][]string { return d.table.BlockedAttributes() }

func (d *directory) Blocked(key []byte) bool {
	said := d.ofRule(key)
	return said != nil && said.BlockAt(time.Now()) != nil
}
