package table

import (
	"encoding/binary"

	"github.com/dchest/siphash"

	"github.com/stint-limiter/stint/bucket"
)

// An ID names one line: what a caller's key has spent under one limit. All limits on a key share
// ID.Key, so they meet in one partition. The COUNT of COUNT/WINDOW and the burst are not part of
// the ID, so a raised limit works on the live line. Only hashes leave the node that was asked,
// never the key's own bytes.
type ID struct {
	// Key is the first half of the key's hash.
	Key uint64 `json:"Key" msgpack:"Key"`
	// Entry has the window in its upper 36 bits. The other 28 bits hash the rest of the key's hash and
	// the limit's scope. The tags are the names that nodes use in queries.
	Entry uint64 `json:"Line" msgpack:"Line"`
}

// Partition returns which of n partitions has the line.
func (id ID) Partition(n int) int { return int(id.Key % uint64(n)) }

// Window returns the window of the line's limit.
func (id ID) Window() bucket.Window { return bucket.Window(id.Entry >> hashBits) }

// Attempts returns the ID of the line that counts denied attempts beside this one (`count_denied`).
func (id ID) Attempts() ID { return ID{id.Key, id.Entry ^ attemptsSalt} }

const (
	hashBits     = 28
	hashMask     = 1<<hashBits - 1
	attemptsSalt = 0x5a5a5a5
)

// A KeyHash stands for a key inside the cluster: 128 bits of SipHash-2-4 under the cluster's hash key.
type KeyHash struct {
	// Key picks the partition and is the first half of every ID of this key.
	Key  uint64
	rest uint64
}

// Partition returns which of n partitions has the key.
func (k KeyHash) Partition(n int) int { return int(k.Key % uint64(n)) }

// ID returns the ID of the line that a limit of this window and scope has for the key. Scope comes
// from [Limit.Scope].
func (k KeyHash) ID(w bucket.Window, scope uint64) ID {
	// The multiplication mixes both hashes before 28 bits are kept. Without it, two limits whose
	// scopes agree in these bits would share a line for every key. So they do for one of 268
	// million keys.
	x := (k.rest ^ scope) * 0x9e3779b97f4a7c15
	return ID{k.Key, uint64(w)<<hashBits | x>>(64-hashBits)}
}

// Job returns the ID under which a job of this key is counted. Jobs of all keys in a partition are
// in one place, so two keys may use the same id.
func (k KeyHash) Job(id bucket.JobID) bucket.JobID {
	if id == 0 {
		return 0
	}
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], uint64(id))
	return bucket.JobID(notZero(siphash.Hash(k.Key, k.rest, b[:])))
}

// Value returns what stands for a value that a limit counts under this key. value is the result of
// NewJobID, or 0: there is none. Two of 10,000 values are taken for one in 1 of 100 cases.
func (k KeyHash) Value(value bucket.JobID) uint32 {
	if value == 0 {
		return 0
	}
	return uint32(notZero(uint64(uint32(k.Job(value)))))
}

// notZero leaves 0 free. It stands for no job, and for no value.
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

// Fingerprint returns a hash of the hash key. Peers compare it, and refuse each other if it
// differs. Nobody can find a random hash key from it.
func (h Hasher) Fingerprint() uint64 {
	return siphash.Hash(h.k0, h.k1, []byte("fingerprint"))
}
