package peer

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Code says how a member answered a check.
type Code uint8

const (
	Pending Code = iota // there is no answer yet
	Decided             // the holder has decided; see Check.Outcome
	// the member does not hold the partition: ask Check.Holder, whose epoch is at least Check.Epoch
	Moved
	// the partition is frozen, or the member is not sure that it holds it: ask the same member
	// again in a moment
	TryAgain
	Expired // the deadline passed; nothing was spent if the check was not sent yet
	Failed  // the member did not answer, or could not tell: it may have decided, or not
	Shed    // the pipe's queue is full, or too long for the deadline; nothing was spent
	// surely no member has decided: no connection, open circuit, closed pipe, or refused unread
	Unsent
)

// A Request is what a check asks. Check and Entry have it at the two ends of a pipe.
type Request struct {
	Partition uint16
	// Epoch is the epoch of the hold that the sender believes in.
	Epoch uint64
	// Limits has 1 to bucket.MaxWants limits, all with the same ID.Key. They must not change until
	// the check is answered.
	Limits []table.LimitRequest
	Hits   int64
	// Receipt names the spending that a negative Hits gives back. 0: none. Only with Hits < 0.
	Receipt bucket.Receipt
	// Job says which work the check is for, and what it does. The zero value is an ordinary check.
	Job table.Job
	// AllStates asks for the state of each want. The caller makes Outcome.Each as long as Wants.
	AllStates bool
	// HolderSilent says that the holder under Epoch did not answer this node. The check goes to the
	// member that is to claim the partition.
	HolderSilent bool
	// Relay asks the member to put the check to the holder, because this node cannot reach the
	// holder. Such checks wait for two members, so they have a lane of their own.
	Relay bool
	// OnSplit says what to do while members are missing (transport.OnSplit).
	OnSplit transport.OnSplit
	// LeaseWanted is how many more hits the sender would like to get as a lease, at most MaxLease.
	// 0: none. It is rounded up to a power of two on the wire. Only with Hits > 0, and not with
	// Relay.
	LeaseWanted uint32
	// ReturnsLease says that Hits are the unused hits of a lease, whose receipt is Receipt. Only
	// the hold of Epoch takes them back: each later one was told that the whole lease is spent.
	// Only with Hits < 0 and a Receipt, and not with Relay.
	ReturnsLease bool
}

// A Check is one check on its way to the member that is believed to hold its partition. The node
// that received the check fills in the question and hands it to a Pipe. The pipe fills in the
// answer.
//
// Checks live in a Call. The caller may change the question before Send and after Call.Wait.
// Between the two, the pipe has the check.
type Check struct {
	Request
	Deadline time.Time
	// Relayed is the entry that a relaying member puts to the holder with this check, and the place
	// for the whole answer. The entry may stand for many equal checks. This one check asks for all
	// of them, and leaves Outcome as it is. nil: the check is not relayed for a member.
	Relayed *RelayItem
	// KeepLateDenial has PipeConfig.LateDenial called if the check expires in flight and the member
	// denies it.
	KeepLateDenial bool

	// The following are the answer.

	Code    Code
	Via     transport.Via
	Holder  string // Decided: the member that decided. Moved: the member to ask
	Outcome bucket.Outcome
	// HoldEpoch is the epoch of the hold that decided, or of the hold that Moved points to.
	HoldEpoch uint64
	// Lease is what the holder lent to this check.
	Lease Lease

	call *Call // that the check belongs to, for good
	// ticket is odd while a pipe has the check. It only rises. Whoever answers the check must raise
	// it first (waiting.claim).
	ticket uint32
}

// times returns how many equal checks this one asks for.
func (c *Check) times() uint32 {
	if c.Relayed != nil {
		return c.Relayed.Times
	}
	return 1
}
