// Package usagehistory keeps the usage of each key by minute, hour and day, so that it can be billed.
//
// Each start of a node is a run, and counts the requests that it receives. Every five seconds its
// counts become a block (History.Rotate). When a minute, a quarter, an hour or a day has ended, the run rolls
// its finer blocks up into one for that unit (rollup.go). A block is immutable, and is identified
// by its run, its unit and its time. Replicating it is therefore idempotent.
//
// Each node offers its blocks to the nodes that should have replicas (replicate.go), and does so
// one last time when it leaves (handover.go). All nodes also learn of every run, and of how many slices it has
// had each day (run.go). So they can name what is missing even if every replica is lost.
//
// A query first fetches each node's catalog, and picks one node for each run (plan.go). Then it
// covers its range exactly with stored units (period.go), and streams the sums of the responses, one
// part of the keys at a time (report.go). Each row gets the columns that were booked with it (columns.go), and
// the gaps that can touch it (report_gaps.go).
//
// One goroutine writes new blocks to disk (save.go, journal.go). Queries read the disk. Nothing else waits for it.
package usagehistory
