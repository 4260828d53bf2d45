// Package ring says which member is a partition's home: the member that should hold it.
//
// A [Ring] is an immutable table with the home of each of the 4093 partitions. It only depends on
// the names of the members. So nodes that know the same names agree on all homes without talking to
// each other.
//
// The home is where a partition should be, not where it is. Members come and go, and for some
// seconds nodes may know different names. Which node holds a partition is decided in
// node/internal/cluster/hold.
//
// # How the table is built
//
// The library github.com/buraksezer/consistent v1.0.0 builds it (consistent hashing with bounded
// loads). The table is copied out at once, because a lookup in the library takes a lock, which
// costs ten times as much under load as an index into a slice.
//
//   - A ring is made from the one before ([Ring.Next]), because the library needs seconds for a new
//     one of 1000 members. The table is the same, in whatever order members came and left. A test
//     compares them.
//   - Versions before v1.0.0 place members elsewhere, so a cluster must not mix them. [Constants]
//     names the version, peers compare it, and a test compares the table with a checksum.
//
// # Successors
//
// The copies of a partition go to the members that come after its home on the circle, in other
// zones if there are any (successors.go). After a crash most partitions then have their new home
// where their copy is.
//
// # What it does not do
//
// It knows no keys (callers turn a key into a partition), no addresses, no states of members and no
// weights.
package ring
