// Package lease answers checks for a partition that another node holds, without asking that node.
// It does so in two cases:
//
//   - The holder has lent hits to this node: it has spent them in advance, and this node hands them
//     out (a loan).
//   - The holder has just denied the same check, and nothing can have changed since (a denial).
//
// A node has one [Cache] of loans and denials. [LoanSize] is for the holder: how much it lends. The
// package does no I/O and has no clock: time is an argument. Package node sends the requests, and
// knows who holds a partition.
//
// # How a loan goes
//
// If a key is asked for often, the next check that goes to the holder also asks for a loan:
//
//	this node                                               holder
//	HitsToBorrow: this check is frequent ── check ────────▶ Take decides the check
//	                                                        LoanSize, then Partition.Lend spends the hits
//	AddLoan ◀────────────────────────────── answer, loan ── and grants them
//	Answer, Answer, Answer …
//	Sweep: the loan is over
//	TakeUnused ──────────────────────────── unused hits ──▶ Partition.ReturnLoan
//
// # Why never too many hits pass
//
//   - The holder spends the hits before it grants them, under every limit of the check.
//   - This node counts the term from before it sent the request, so the loan ends here before the
//     window or slot that the holder charged ends there. So each hit counts for at least its
//     window.
//   - A loan is for one exact shape of check: the same lines, limits and flags, in the same order.
//   - Unused hits are returned once. They are sent again only if the holder has certainly not taken
//     them. If that is not known, they stay spent.
//
// # Why hardly fewer pass
//
// All members together borrow at most a quarter of what is left. When less than a twentieth of the
// limit is left, the holder lends nothing, and every hit goes to it.
//
// # When the holder changes
//
// What was lent is spent in the bucket, and the bucket moves with the partition. So a loan is good
// until it ends, whoever holds the partition then. Unused hits only go back to the holder and epoch
// that granted them: another one may not have them as spent. That is why a holder that hands a
// partition over first stops lending from it, and waits until all loans are back
// (node/internal/cluster/hold).
//
//   - If the holder crashes, the loans that it made since its last copy are part of what the crash
//     may cost.
//   - If the borrower crashes, the hits that it has not handed out stay spent.
//   - If a node was suspended or misses members, it drops its Cache, because it does not know what
//     happened meanwhile.
//
// # How long a denial is good
//
// If the holder denies h hits, it denies h hits until some of what is spent leaves the window,
// whatever others ask for. That time counts from before the request was sent. The wait that the
// caller is told counts from when the answer came, so it is never too short.
//
// Its numbers are true for as long only if nobody can spend what it says is left. So package node
// has it remembered only if nothing is left.
//
// After a second the holder is asked again. So a refund by another node shows within that time. A
// changed limit is another shape, so it shows at once, and so does a refund that passes through
// this node.
//
// If a check is only denied because hits are on loan, the holder tells a wait until these are back.
// So such a denial is not remembered for longer.
//
// # Odd things, and why
//
//   - A denial of h hits does not answer a check of more. That would be denied too, but must wait
//     longer, and a wait that is too short sends callers back in vain.
//   - `remaining` of an answer from a loan is what the holder had left before it lent, less what
//     was handed out here. It counts down evenly for a caller that stays with one node, and differs
//     a little between nodes. Below COUNT 1000 nothing is lent, so there it is exact.
//   - When a loan is about to end, one check goes to the holder and fetches the next, while others
//     still use the old one. If the holder denies this check, the old loan answers it.
//   - All unused hits of a token bucket are returned, though the bucket has refilled some of them
//     by itself. The receipt tells the holder how many.
package lease
