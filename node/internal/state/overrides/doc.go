// Package overrides has the records with which operators change the limits of callers: overrides, blocks and shadow
// mode. Of two records with one identity, the last writer wins.
//
// A [Table] is their index. Table.Find is on the path of a check: it reads an immutable tree and takes no lock.
package overrides
