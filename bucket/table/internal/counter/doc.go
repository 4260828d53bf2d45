// Package counter has the arithmetic of one counter: what its hits amount to at a given time, under each
// algorithm. It knows no table, lock, job or clock, and it allocates only for the layers of a token bucket.
// Package table stores the counters and decides what to do with them.
//
// An [Entry] is a counter in 64 bytes. It stores what was spent, never what is left, so COUNT is an argument.
// Four methods work under every algorithm, and the package example uses them:
//
//	Used        how many hits count now
//	Spend       add hits, whether or not they fit
//	WaitUntil   when some of them will have expired
//	Refund      take hits back
//
// The rest of the API serves one purpose each:
//
//	View, TakeSlots           the same for a sliding window, with less work    slots.go, slots_take.go
//	ForgetSpacing, DropExpired   hits that expire before their slot               slots_spacing.go
//	Hits                      when the hits of a sliding window were spent     sliding.go
//	Fixed*, Extra, Original   fixed windows, and the auxiliary entries         fixed.go, original.go
//	                          that package table lays out like them
//	Tokens, Missing*          what a token bucket lacks                        token.go, tokens.go
//	Layers, RefundTokens      how much a refund returns to it                  token_*.go
//	LongestLease, LeaseTokens hits that another node may use for a while       lease.go
//	Sum, Compact              one counter in several generations               sum.go, compact.go
//	Record, Import            an entry on its way to another clock             record*.go
//
// The algorithms are described at the top of exact.go and slots.go (sliding_window), fixed.go and token.go.
// Wherever they round, a hit counts for longer, never for shorter.
//
// A method that is named after an algorithm needs an entry of that [Kind], and does not check it.
package counter
