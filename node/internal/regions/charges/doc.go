// Package charges turns what one region has admitted into charges for the others, and applies the
// charges that it receives. It does no I/O, and time is an argument. Package regions has the links.
//
//	records of requests ─► Collector ─► a Queue for each region ─► Block ─ ─ ─► Apply, in that region
//
// # What is charged
//
// A cost is charged as soon as it is known: when its request starts to run, or else when its record is
// made. A direct check is charged when it is allowed, and a direct reservation when it is settled. A direct
// refund is negative, and so is a request that has reached no backend. That waits for a second, so that it
// does not overtake the hits, which another node may send.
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
// A charge says when its hits expire, and so when they were spent. They count from then, and are dropped
// if they no longer count in their own region. A counter that waits in a queue has a charge for each
// fortieth of its window.
//
// # Lost charges
//
// Regions also compare the totals of long windows, which totals.go encodes. Package regions decides when.
// That needs the same sum of each counter's refunds everywhere. So a refund that cancels its hits in the queue
// travels as a correction of that sum.
package charges
