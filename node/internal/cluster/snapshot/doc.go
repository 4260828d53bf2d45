// Package snapshot persists a node's table, so that a cluster does not lose its counters if all
// nodes stop at once.
//
// A [Saver] does everything for a node. [Create] and [Read] handle the file alone.
//
// Most saves only append what has changed to a second file, the journal. A whole snapshot is written at the
// first save, at the last, for a backup, and when the journal is too large (journal_writer.go). So a directory has no
// journal after a clean stop. A journal names the snapshot that it belongs to, and is ignored beside any other.
//
// A snapshot is written and read one partition at a time, so it needs no more memory than the largest
// partition. A new snapshot replaces the previous one atomically once it is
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
// journal_format.go defines the journal. Each of its changes replaces whole sections of a partition's keys, so none
// can count twice or bring back what was removed.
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
