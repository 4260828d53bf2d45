package table

import (
	"encoding/binary"

	"github.com/dchest/siphash"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// An ID identifies the entry of one key under one limit. Only hashes leave the node that receives a
// check, never the key itself.
type ID = counter.ID

const (
	hashBits = counter.HashBits
	hashMask = 1<<hashBits - 1
)

// A KeyHash represents a key inside the cluster: 128 bits of SipHash-2-4 under the cluster's hash key.
type KeyHash struct {
	// Key picks the partition and is the first half of every ID of this key.
	Key  uint64
	rest uint64
}

// Bytes returns the hash as it is sent to other regions.
func (k KeyHash) Bytes() (b [16]byte) {
	binary.LittleEndian.PutUint64(b[:], k.Key)
	binary.LittleEndian.PutUint64(b[8:], k.rest)
	return b
}

// KeyHashOf is the reverse of [KeyHash.Bytes].
func KeyHashOf(b [16]byte) KeyHash {
	return KeyHash{binary.LittleEndian.Uint64(b[:]), binary.LittleEndian.Uint64(b[8:])}
}

// Partition returns which of n partitions has the key.
func (k KeyHash) Partition(n int) int { return int(k.Key % uint64(n)) }

// ID returns the ID of the key's entry under a limit with this window and scope. The scope comes
// from [bucket.Limit.Scope].
func (k KeyHash) ID(w bucket.Window, scope uint64) ID {
	// The multiplication mixes both hashes before they are truncated to 28 bits. Without it, two
	// limits whose scopes agree in those bits would collide for every key, instead of for one key
	// in 268 million.
	x := (k.rest ^ scope) * 0x9e3779b97f4a7c15
	return ID{Key: k.Key, Entry: uint64(w)<<hashBits | x>>(64-hashBits)}
}

// Job returns the ID under which a job of this key is recorded. The jobs of a partition share one
// namespace, so mixing in the key lets two keys use the same job ID.
func (k KeyHash) Job(id bucket.JobID) bucket.JobID {
	if id == 0 {
		return 0
	}
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], uint64(id))
	return bucket.JobID(notZero(siphash.Hash(k.Key, k.rest, b[:])))
}

// Value hashes a distinct value under this key. value is the result of bucket.NewJobID, or 0 for
// none. Among 10,000 values, a collision has a probability of about 1%.
func (k KeyHash) Value(value bucket.JobID) uint32 {
	if value == 0 {
		return 0
	}
	return uint32(notZero(uint64(uint32(k.Job(value)))))
}

// Tenant hashes the name of a tenant under this key.
func (k KeyHash) Tenant(name []byte) uint32 {
	return uint32(notZero(siphash.Hash(k.Key, k.rest, name) >> 32))
}

// notZero reserves 0, which means no job or no value.
func notZero(x uint64) uint64 { return max(x, 1) }

// A Hasher hashes callers' keys with the cluster's secret hash key. Callers that could predict the
// hashes could overload one partition. A Hasher is safe for concurrent use.
type Hasher struct{ k0, k1 uint64 }

// NewHasher returns a Hasher for a hash key of any length. All nodes of a cluster must use the same
// hash key. An empty key selects a public constant, which makes the hashes predictable.
func NewHasher(hashKey []byte) Hasher {
	if len(hashKey) == 0 {
		hashKey = []byte("stint: the public hash key")
	}
	a, b := siphash.Hash128(0x7374696e74, 1, hashKey)
	return Hasher{a, b}
}

// Key hashes a key.
func (h Hasher) Key(key []byte) KeyHash {
	a, b := siphash.Hash128(h.k0, h.k1, key)
	return KeyHash{a, b}
}

// Fingerprint returns a hash of the hash key. Peers with different fingerprints reject each other.
// It does not reveal a random hash key.
func (h Hasher) Fingerprint() uint64 {
	return siphash.Hash(h.k0, h.k1, []byte("fingerprint"))
}
