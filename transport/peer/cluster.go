package peer

import (
	"encoding/binary"
	"fmt"

	"github.com/zeebo/xxh3"
)

// A ClusterID is what all members of a cluster must agree on. Members that differ in it would look
// for a key in different partitions, or find different lines for it. Each batch and each packet of
// mail carries a hash of it, and a member refuses those with another hash.
type ClusterID struct {
	// Partitions is the number of partitions, 1 to 65536.
	Partitions int
	// Constants are the other constants, in a fixed order: {"load", "1.1"}.
	Constants []Constant
	// HashKey is the fingerprint of the key that keys are hashed with (table.Hasher).
	HashKey uint64
}

// A Constant is one constant by name.
type Constant struct{ Name, Value string }

func (c *ClusterID) valid() error {
	if c.Partitions < 1 || c.Partitions > 1<<16 {
		return fmt.Errorf("%d partitions: a cluster has 1 to 65536", c.Partitions)
	}
	return nil
}

// hash returns what frames carry of the ID.
func (c *ClusterID) hash() uint64 {
	var b []byte
	b = binary.AppendUvarint(b, uint64(c.Partitions))
	b = binary.AppendUvarint(b, c.HashKey)
	for _, x := range c.Constants {
		b = binary.AppendUvarint(b, uint64(len(x.Name)))
		b = append(b, x.Name...)
		b = binary.AppendUvarint(b, uint64(len(x.Value)))
		b = append(b, x.Value...)
	}
	return xxh3.Hash(b)
}

// A Member is one start of a member. Name has 1 to MaxName bytes. StartID is never 0, and rises
// with every start of that name.
type Member struct {
	Name    string
	StartID uint64
}
