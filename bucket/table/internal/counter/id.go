package counter

import "github.com/stint-limiter/stint/bucket"

// An ID identifies the entry of one key under one limit. All limits on a key share ID.Key, so they
// are in the same partition. COUNT and burst are not part of the ID, so a changed limit applies to
// the live entry.
type ID struct {
	// Key is the first half of the key's hash.
	Key uint64 `json:"Key" msgpack:"Key"`
	// Entry has the window in its upper 36 bits. The other 28 bits hash the rest of the key's hash and
	// the limit's scope. The tags are the names that nodes use in queries.
	Entry uint64 `json:"Line" msgpack:"Line"`
}

// Partition returns which of n partitions has the entry.
func (id ID) Partition(n int) int { return int(id.Key % uint64(n)) }

// Window returns the window of the entry's limit.
func (id ID) Window() bucket.Window { return bucket.Window(id.Entry >> HashBits) }

// Attempts returns the ID of the companion entry that counts denied attempts (`count_denied`).
func (id ID) Attempts() ID { return ID{Key: id.Key, Entry: id.Entry ^ attemptsSalt} }

// HashBits is how many of the low bits of ID.Entry are a hash.
const HashBits = 28

const attemptsSalt = 0x5a5a5a5
