// Package charges turns what one region has admitted into charges for the others, and applies the
// charges that it receives. It does no I/O, and time is an argument. Package regions has the links.
//
//	records of requests ─► Collector ─► a Queue for each region ─► Block ─ ─ ─► Apply, in that region
//
// # What is charged
//
// A request is charged when its record is made, with its final cost. A direct check is charged when
// it is allowed, and a direct reservation when it is settled. Only a direct refund is negative: clients
// roll back that way. It waits for a second, so that it does not overtake the hits, which another node
// may send.
//
// # Applying a block once
//
// A block may be retried at any node of a region, at any later time. Two records make that safe. Both
// are ordinary entries of the table, so they are replicated and move with their partitions:
//
//   - A sender numbers the charges for each partition (numbering.go). The partition keeps one mark for
//     each sender, with the latest numbers that it has counted, until a minute after the last one.
//   - A sender has several streams, each with one block in flight. The region counts the blocks of a
//     stream on a counter, its receipt, and each block carries the count that its sender last saw. A
//     block that arrives too late for the marks was applied if the receipt has grown since.
//
// # Late hits
//
// A counter cannot spend in the past, so hits count from their arrival. Those that no longer count
// in their own region are dropped. An aligned window is therefore exact after any delay, and a
// sliding window errs toward denying.
package charges
