// Package table is the counting engine: it stores a node's counters and decides checks on them. It
// serves Stint's own nodes and may change in any release. It has no clock, because time is an
// argument, and it does no I/O.
//
// # Terms
//
//   - An entry is a counter: what one key has spent under one limit. It takes 64 bytes.
//   - An auxiliary entry stores other state in the same format: a job record, a ticket for a
//     reservation, a permit of a concurrency limit, a distinct value, violations, a pause, an end
//     record, or the mark of a series of jobs.
//   - A [LimitRequest] is one limit of a check, with the [ID] of its entry.
//   - A [Partition] stores the entries of many keys under one lock. All entries of a key are in the
//     same partition, so one check decides its limits atomically. A cluster has 4093 partitions.
//     Each has one holder, the node that decides its checks.
//   - A [Table] stores all partitions of one node and bounds the number of entries.
//   - A lease is a number of hits that the holder spends in advance, so that another node can allow
//     them without a round trip ([Partition.Lease]).
//   - An [Export] has a partition's entries for replication, handoff and snapshots.
//   - A generation is what was spent in a partition since a node claimed it. After a network
//     partition or a crash, a partition can have several generations. All of them count.
//
// The package example uses a limit, a table and a partition.
//
// # Files
//
// Start with partition.go and take.go. Files with one prefix have one subject.
//
// Storage:
//
//	table.go, partition.go   a node's partitions, their bound, and the lock and the state of each
//	id.go, request.go        hashing a key; one limit of a check
//	entrytable.go            the hash table; prefetch.go loads its entries ahead of a batch
//	aux_*.go                 auxiliary entries: aux_kinds.go and aux_companions.go list them, aux_views.go reads them
//	holder_memory.go         what a holder remembers beside its entries
//	evict*.go, expire.go     freeing memory
//
// Operations:
//
//	take*.go                 deciding a check; take_turn.go leaves room for waiters, tenants and regions
//	job*.go                  idempotent checks, reservations and settlement
//	lease.go                 lending hits to another node
//	refund*.go               refunds and resets
//	token_history*.go        what the holder remembers for refunds to a token bucket
//	values*.go               limits on distinct values
//	region_*.go              other regions: their late hits, their totals, and races with them
//
// Moving a partition:
//
//	export*.go               change tracking and encoding; changed_partitions.go lists what has changed
//	import_*.go              validating and applying an export; import_formats.go reads older stored formats
//	patch*.go                saving only what has changed, and reading it back
//	peer_clock.go            how far the clocks of other nodes are ahead
//	generation*.go           adding up, compacting, merging and retiring generations
//	end_*.go                 keeping releases, settlements, refunds and resets final across merges
//
// The packages in internal/ know no Partition. Each of the first six imports only those below it:
//
//	fair                     dividing a limit among tenants; take_fair.go calls it
//	queue                    the order among waiters; take_queue.go calls it
//	forecast                 when a check will fit, given the waiters and the refunds to come
//	check                    one limit of a check, and what its counter holds
//	counter                  the layout of an entry, and the arithmetic of the algorithms
//	slotring                 the slots of a sliding window
//	offheap, prefetch        memory outside the Go heap, and the processor's cache
//	saturating               sums that do not wrap around
//
// # How a check is decided
//
// [Partition.Take] finds the counter, counts the hits that are still in the window, and spends the
// new hits if they fit. Package counter has the algorithms.
//
// A counter stores what was spent, never what is left. COUNT is passed with each check, so a changed
// limit applies to the live counter.
//
// # Replication and handoff
//
//	holder                                         replica, or the next holder
//	ExportAll      ─────────── Export ──────────▶  PrepareInto, Replace
//	ExportChanges  ─────────── Export ──────────▶  PrepareInto, Apply        repeatedly
//	                                               not acknowledged: MarkChangedAgain on the holder
//
//	handoff    the holder freezes the partition and exports the last changes, including short windows;
//	           the next holder applies them, calls SetGeneration with the same name and opens the partition
//	failover   a member with a replica calls SetGeneration with a new name and opens the partition
//	merge      after a network partition, a member sends what only it has counted: ExportAll,
//	           then PrepareInto and Merge on the holder
//
// Exports contain durations instead of timestamps, so clocks need not be synchronized. PrepareInto
// rejects invalid input, and no step after it can fail. Tests check these properties:
//
//   - An export of a generation replaces an older export of it, and is ignored if it is the older one.
//     Exports may therefore arrive late, twice or out of order.
//   - Generations with different names add up, each counted once. A partition has at most four; beyond
//     that, the oldest are compacted into one (generation_compact.go).
//   - A release, a settlement, a refund or a reset applies once, in any order of merges (end_merge.go).
//     A handoff or a restart does not change its result. A reset spares later hits (end_timeline.go).
//   - A full export plus all later changes decides checks as the original does without its spacings.
//     A spacing lets the hits of a sliding window expire before their slot. Replication omits it, and a merge of new hits drops it.
//     A planned move keeps that of a denying entry (export_spacings.go).
//   - Replication never shortens the time for which a hit counts. It may extend a slot by 3/256 of its
//     length, or an exact timestamp by one unit.
//   - PrepareInto reserves capacity, so the table never exceeds its bound.
//
// # Refunds to a token bucket
//
// A refund must leave a bucket as if its hits had never been spent, which depends on what was spent since.
// One calculation answers that for every refund: it takes the tokens from the bucket's layers (counter.Layers).
// The layers have three sources, because each is missing where the next is needed:
//
//   - The history has all layers, and is exact (token_history.go). It needs memory and changes with every
//     spend. So only a bucket that expects overlapping refunds has one, and it is not replicated.
//   - The summary has two layers, in spare bits of the entry (counter.Sum.Summary). It serves the refunds that
//     nothing has announced, such as a rollback or the return of a lease, and buckets without memory for a
//     history. A new history begins with it.
//   - Tickets rebuild a history after a failover or a merge (token_history_recover.go). With only the summary,
//     each job that was running then would get back too little, and those losses would add up.
//
// The bucket of a tenant uses the summary alone, because layers assume one rate and a tenant's changes with
// every share. fair.Set.Settle bounds what its settlements lose by that.
//
// # Guarantees
//
//   - No over-admission: at most COUNT hits in any window (sliding_window), at most COUNT in each
//     aligned window (fixed_window), or at most burst at once and COUNT per window (token_bucket).
//     Refunded hits do not count.
//   - Little under-admission: a sliding window with COUNT up to 10 is accurate to 16 ms. Above that,
//     a hit may count for one slot longer: 1/39 of the window up to COUNT 255, 1/19 up to 65535, and
//     1/9 beyond. A caller that stays within 90% of its limit is therefore never denied. If COUNT is
//     raised on a live counter, the old slots also count until it expires. The other algorithms are
//     exact.
//   - A steady caller at 98% of a sliding window is never denied, if its counter has had a spacing for a window.
//     Package slotring has the conditions and the proof.
//   - A settlement leaves a token bucket as if the job had reserved only its cost. With more than 256
//     spends during a job, all settlements together may return 1/32 of the burst too little. A failover or
//     a merge also costs some tokens, once (token_history_recover.go).
//   - The retry time of a denial is accurate to the microsecond if nothing else is spent meanwhile.
//     For windows it never exceeds the window. If hits are leased, it is the time at which they may
//     be returned, and the retry may be denied again.
//   - These guarantees hold whenever during a lease its hits are used. Returned hits are available
//     again.
//   - A clock that jumps backward allows no extra hits. Retry times are then capped at the window.
//     Receipts from before the jump must not be used after it.
//   - Memory pressure never evicts a counter that is denying (evict.go). It evicts first what has spent
//     the smallest share of its limit (evict_worth.go).
//
// # Out of scope
//
// This package does not know which node holds a partition; package node/internal/cluster/hold does.
// It sees hashes, not keys. It reports a full table and leaves the decision to its caller. It sends
// nothing.
//
// # Edge cases
//
//   - A peek (0 hits) reports whether one hit would be allowed, but its State is the state before
//     that hit. Remaining is therefore what is actually left.
//   - A token bucket's counter expires according to the COUNT under which it was last written, even
//     if COUNT was lowered since. A decision must not depend on whether Expire has already removed
//     the counter.
//   - A receipt carries 12 bits of the epoch. Under another epoch its instant is by another clock, and its
//     hits have moved by the time of a transfer (peer_clock.go). The refund is as precise as those two.
//   - A counter that has expired or was fully refunded stays for up to 5 s, until that change is
//     replicated (export_changes.go).
//   - Windows shorter than 5 s are not replicated, but a handoff and the final snapshot transfer them.
//   - A key has at most 4096 counters, because they are adjacent in the table and more would slow
//     down lookups of neighboring keys.
package table
