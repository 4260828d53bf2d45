package peer

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Decider answers the checks of other members, and says by which policies. A node is one.
type Decider interface {
	// Decide answers one entry of a batch. It must not block and does no I/O. Many goroutines call
	// it, but only one for each batch, with the entries in their order. The server uses both
	// structs again, and all that they point to, once Decide has returned. Where e.AllStates is
	// set, Each of both outcomes is as long as the wants, and Decide may fill it.
	Decide(now bucket.Instant, e *Entry, r *Result)
	// Now returns the instant at which the entries of a batch are decided. The server calls it once
	// for each batch, because reading the clock costs as much as finding a line.
	Now() bucket.Instant
	// Prefetch gets the locations of the next entries, at most table.MaxPrefetch, so that it can
	// load their lines into the processor's cache.
	Prefetch(locations []table.Location)
	// Relay puts all entries of a batch to their holders, for a member that cannot reach them. It
	// may block, for at most TimeLeft of the entries. It sends plain checks, so a check is relayed
	// once and never goes in a circle. The server uses all that the items point to again once Relay
	// has returned.
	Relay(now bucket.Instant, batch []RelayItem)
	// Policies returns the policies of the node. Many goroutines call it at once.
	Policies() Policies
}

// A RelayItem is an entry to relay, and the place for its answer. Its outcomes have room for states
// as those of Decide have.
type RelayItem struct {
	*Entry
	*Result
}

// An Entry is a check as it arrives. From a member of the release before this one it may be several
// equal checks. Hits are those of each of them. LeaseWanted is a power of two, or 0, and the
// largest of all.
type Entry struct {
	Request
	Times uint32 // how many equal checks there are; 1 unless Hits > 0
	// TimeLeft is how long the sender went on waiting when it made the batch, in whole
	// milliseconds, at most 65.535 s. Of several checks it is the longest.
	TimeLeft time.Duration
}

// An Result answers an entry.
type Result struct {
	Code      Code
	Via       transport.Via
	HoldEpoch uint64
	Holder    string // Decided: the member that decided; "": this one. Moved: the member to ask
	// Granted is how many of the entry's Times checks were allowed. Allowed is the outcome of the
	// last allowed check, Denied that of the first denied one. With Times = 1 only one of the two
	// counts.
	Granted         uint32
	Allowed, Denied bucket.Outcome
	// Lease is what was lent, only with Decided. The server cuts it to Entry.LeaseWanted hits and
	// to MaxLeaseTTL. What it cuts off stays spent.
	Lease Lease
}

// copyFrom copies another answer.
func (r *Result) copyFrom(from *Result) {
	allowed, denied := r.Allowed, r.Denied
	*r = *from
	copyOutcome(&allowed, &from.Allowed)
	copyOutcome(&denied, &from.Denied)
	r.Allowed, r.Denied = allowed, denied
}

// copyOutcome copies an outcome. The states go into the memory that Each has.
func copyOutcome(to, from *bucket.Outcome) {
	each := to.Each
	*to = *from
	clear(each[copy(each, from.Each):])
	to.Each = each
}
