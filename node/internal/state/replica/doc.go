// Package replica stores records, and keeps them equal on all members. It knows no kind of record: each [Kind] brings
// its own type and its own merge.
//
// A removal is a record too, a tombstone. So members converge even if records arrive late, twice or out of order:
//
//	operator ─► any node: Store.Put ─► its peers: Store.Merge    immediately
//	each node ─► a random peer: Store.Sync, Store.HandleRequest  once a second
//
// Records are hashed and forwarded as the bytes that were received. One whose kind is from a later release is stored
// and forwarded, and has no effect.
package replica
