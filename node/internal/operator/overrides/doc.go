// Package overrides is the table of what operators say: this customer has another limit, that one
// is blocked. Every member has the whole table.
//
// A record says one thing of one key. It has a version, and the newest version wins, on every
// member in the same way. A removal is a record too. So members may hear of records late, twice and
// in any order, and still end with the same table:
//
//	operator ─► any node: Table.Put ─► other nodes: Table.Merge     at once
//	          each node compares with another one, chosen by chance     once a second (Compare, Answer)
//
// Records are hashed and passed on as the bytes that came. A kind of record that a later release
// adds is kept and passed on, and has no effect here.
//
// Table.Find is for checks: it reads immutable maps and takes no lock.
package overrides
