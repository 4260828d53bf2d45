// Package lifetime is the contract between the integrations and whoever keeps their records. It
// serves Stint's own packages, and may change in any release.
//
// The integration that admits a request owns it until it ends:
//
//	Begin ─ denied ─────────────────────────────────┐
//	  └──── allowed ─ runs, renews its slots ─ End ─┴─► one Record ─► usage, webhooks, denial log
//
// On the way it may send many checks: peeks, retries from a queue, a rollback, settlements. They
// only change counters. Everything that reports reads the [Record], which is made once, when the
// verdict and the cost are final.
//
// A [Booking] takes the checks and the record to the same node or client.
// [Ending] names every way to end, and what each costs.
// An [Incident] is what a node must know apart from any record.
package lifetime
