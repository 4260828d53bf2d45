package frame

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

// CopyFrom copies another answer.
func (r *Result) CopyFrom(from *Result) {
	allowed, denied := r.Allowed, r.Denied
	*r = *from
	CopyOutcome(&allowed, &from.Allowed)
	CopyOutcome(&denied, &from.Denied)
	r.Allowed, r.Denied = allowed, denied
}

// CopyOutcome copies an outcome. The states go into the memory that Each has.
func CopyOutcome(to, from *bucket.Outcome) {
	each := to.Each
	*to = *from
	clear(each[copy(each, from.Each):])
	to.Each = each
}
