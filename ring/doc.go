// Package ring assigns each partition a home: the member that should hold it.
//
// A [Ring] is an immutable table with the homes of the 4093 partitions. It depends only on the
// names of the members, so nodes that know the same names agree on all homes without coordination.
//
// The home is where a partition should be, not where it is. After a membership change, nodes may
// disagree about the names for some seconds. Package node/internal/cluster/hold decides which node
// holds a partition.
//
// # How the table is built
//
// The library github.com/buraksezer/consistent v1.0.0 implements consistent hashing with bounded
// loads. Its result is copied into a slice, because a lookup in the library takes a lock, which
// under load costs ten times as much as an index.
//
//   - A ring is derived from the previous one ([Ring.Next]), because the library needs seconds to
//     build one of 1000 members. A test verifies that the result does not depend on the order in
//     which members joined and left.
//   - Versions before v1.0.0 place members differently, so a cluster must not mix them. [Constants]
//     includes the version, peers compare it, and a test compares the table with a checksum.
//
// # Successors
//
// The replicas of a partition are on the members that follow its home on the circle, in other zones
// if possible (successors.go). After a crash, the new home of most partitions therefore already has
// a replica.
//
// # Out of scope
//
// This package knows nothing about keys, addresses, member states or weights. Callers map a key to
// its partition.
package ring
