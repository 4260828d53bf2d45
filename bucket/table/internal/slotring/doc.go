// Package slotring stores the hits of a sliding window as a ring of counters, packed into five words.
// Each counter, called a slot, covers an equal interval of time.
//
// # Spacing
//
// A count alone says that its hits were spent before the slot ended. They must then all count until one window
// after that end, which denies a caller that is steady and close to its limit. But such a caller has few hits in each
// slot, so the high bits of the counts are free. With a [Spacing], they give every hit a deadline:
//
//	deadline(k) = start of the slot + min(lag + k·gap, width)        k = 0 … count−1
//
// A hit expires one window after its deadline. All slots share the gap, which is the window divided by COUNT. Each
// has its own lag, and stores it as a lead: (width − lag)/width, a binary fraction that is rounded down. So a lead
// of 0 says no more than the count alone, and a lead can give up bits whenever a count needs them.
//
// For example, 900/30m has a gap of 2 s and slots of 95 s. Hits come at 1, 3.5 and 5 s into a slot. Its lag is
// then 1.5 s, and the deadlines are at 1.5, 3.5 and 5.5 s, instead of all at 95 s.
//
// A slot whose gaps add up to more than 5/4 of its width has a burst. Its gap is 0, so its lag is the time of its last
// hit. A caller that waits for a burst to expire thereby gets all of it back at once.
//
// # No hit expires early
//
// The invariant is that the k-th oldest hit of a slot was spent no later than deadline(k). It holds for any gap, so
// it does not depend on COUNT or on how the caller behaves. Every change of a slot preserves it:
//
//   - [Layout.Add] raises the lag until the first new hit meets its deadline. The other new hits have later
//     deadlines, and no deadline becomes earlier. The exception is a slot that turns into a burst, whose one deadline
//     is then no earlier than its newest hit. Leased hits are added as of the end of their lease. If they are
//     used sooner, no k-th oldest hit is later for it.
//   - [Layout.Remove] takes any n hits. What is now the k-th oldest was at most the (k+n)-th before, so the lag
//     grows by n gaps. If that ends a burst, the gap only delays deadlines.
//   - [Layout.ChangeSpacing] to a longer gap or to fewer bits of lead only delays deadlines. For a shorter gap, it
//     raises each lag so that the last deadline stays, which delays the others.
//   - [Layout.ImportSpacing] keeps each lag and the gap, in slots that begin no earlier.
//   - Without its spacing, a slot has all deadlines at its end.
//
// A lag is always rounded up, and a sum of two rounded products gets an extra microsecond. If j deadlines are a
// window old, so are the j oldest hits. The ring therefore counts at least the hits that are in the window. And
// since no deadline is after the end of its slot, it counts at most what it would without a spacing.
//
// # A steady caller is not denied
//
// Let t(k) be the time of hit k. Before rounding, its deadline is the maximum of t(j) + (k−j)·gap over all hits j of
// the slot. So a hit counts too long only by how far the caller drifts from the gap within one slot. At 98% of the
// limit and with 5% of jitter, its own gaps are 0.97 to 1.08 of the stored one, and it drifts by less than 8% of
// a slot. Rounding adds one step of the lead, and half a step more while a count gains a bit:
//
//	COUNT              bits of a count  of a lead   a hit counts too long by less than
//	up to 255          up to 3          at least 4  (8% + 1.5/16)/39  = 0.5% of the window
//	up to 65,535       up to 12         at least 3  (8% + 1.5/8)/19   = 1.5%
//	up to 100 million  up to 24         at least 6  (8% + 1.5/64)/9   = 1.2%
//
// That is less than the 2% that the caller leaves unused. A pause does no harm unless the caller catches up: it
// delays the deadlines of the hits before it by no more than it delays all later checks.
//
// A burst takes bits from all leads while its slot is in the ring. The last slot that is written meanwhile leaves
// the ring two windows after the end of the burst's slot.
package slotring
