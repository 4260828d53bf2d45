// Package snapshot persists a node's table, so that a cluster does not lose its counters if all
// nodes stop at once.
//
// A [Saver] does everything for a node. [Create] and [Read] handle the file alone.
//
// A snapshot is one file. It is written and read one partition at a time, so it needs no more
// memory than the largest partition. A new snapshot replaces the previous one atomically once it is
// completely on disk. If a file cannot be used, the node starts without it. The file is then
// renamed, never overwritten, so that it can be inspected.
//
// # The file
//
// It has a header, a block for each partition, in order, and a trailer. Each has a checksum, and
// format.go defines their fields. Numbers are little-endian, checksums are CRC-32C, and entries are
// in package table's encoding, with durations relative to the export.
//
// Version 2 also stores the hash key, if the nodes generated it themselves (package hashkey). The
// counters therefore stay usable even if the cluster's secret has changed.
//
// # What it does not do
//
// It does not decide whether the restored entries still count: node/internal/cluster/hold does, by
// comparing versions with the other nodes.
//
// # Time
//
// The age of a snapshot is wall-clock time, because no other clock runs while a host is off. If the
// wall clock was set forward meanwhile, windows end early by as much. If it was set back, they end
// later; the age is never below 0.
package snapshot
