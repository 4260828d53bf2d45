// Package snapshot keeps a node's table on disk, so that a cluster does not forget what was spent
// if all its nodes stop at once.
//
// A [Saver] does everything for a node. [Create] and [Read] handle the file alone.
//
// A snapshot is one file. It is written and read one partition at a time, so no more memory is
// needed than for the largest partition. A new snapshot is written beside the one before, and
// replaces it in one step once all of it is on disk. If a file cannot be used, the node starts
// without it. The file is renamed, never overwritten, so that somebody can look at it.
//
// # The file
//
// It has a header, a block for each partition, in order, and an end. Each has a checksum. format.go
// has their fields. Numbers are little-endian, checksums are CRC-32C, and lines are as
// table.AppendLines writes them, with durations as of the export.
//
// Version 2 has the hash key too, for keys that the nodes have found by themselves
// (node/internal/cluster/hashkey). So the counts are of use even if the cluster's secret has
// changed.
//
// # What it does not do
//
// It does not decide whether the restored lines still count: node/internal/cluster/hold does, by
// comparing versions with the other nodes.
//
// # Time
//
// The age of a snapshot is wall-clock time, because no other clock runs while a machine is off. If
// the wall clock was put forward meanwhile, windows end too early by as much. If it was put back,
// they end later; the age is never below 0.
package snapshot
