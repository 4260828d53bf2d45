// Package usagehistory keeps what callers have asked, by minute, by hour and by day, so that it can be
// billed.
//
// Each start of a node is a run, and counts the requests that it receives. Every five seconds its
// counts become a block (History.Turn). When a minute, an hour or a day has ended, the run sums its
// finer blocks into one for that unit (rollup.go). A block never changes, and is named by its run,
// its unit and its time. Copying one twice therefore does no harm.
//
// Each node offers its blocks to the nodes that should have replicas (replicate.go), and does so one
// last time when it leaves. All nodes also learn of every run, and of how many blocks it has made
// each day (run.go). So they can name what is missing even if every copy is lost.
//
// A query first asks all nodes what they hold, and picks one node for each run (plan.go). Then it
// adds up their answers (query.go).
//
// One goroutine writes new blocks to disk (save.go). Queries read the disk. Nothing else waits for it.
package usagehistory
