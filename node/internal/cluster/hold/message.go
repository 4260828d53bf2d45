package hold

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// A Message goes from one member's machine to another's. It may come late, twice, out of order or
// never. Most messages are about one partition. The connection says who sent it, by name and start
// ID.
type Message interface{ Partition() int }

// A PartitionID is the partition that a message is about.
type PartitionID uint16

// Partition returns the number of the partition.
func (p PartitionID) Partition() int { return int(p) }

// noPartition is in the messages that are about no partition or about a list of them. Their Partition
// is 0.
type noPartition struct{}

func (noPartition) Partition() int { return 0 }

// Entries are the lines of a partition that travel with a message. The machine does not look into them.
type Entries any

// ClaimRequest asks every member before a claim: do you hold the partition, do you reach its
// holder, do you claim it too?
type ClaimRequest struct {
	PartitionID
	Round  uint64 // number of the round; the reply repeats it
	Target Hold   // the hold that this claim would replace; the claimer's own hold after a pause
	// InFlight says that Target is only the claimer's own Handoff, which got no answer. Nobody must
	// take it for a fact.
	InFlight bool
	Epoch    uint64 // that the claimer wants to hold the partition under
}

// Confirm comes from a member that was paused: has anybody claimed one of these partitions meanwhile?
type Confirm struct {
	noPartition
	Round uint64 // the reply repeats it
	Holds []ConfirmedHold
}

// A ConfirmedHold is a hold of the sender.
type ConfirmedHold struct {
	PartitionID
	Epoch uint64
}

// Confirmed answers a Confirm. Nobody has claimed the other partitions, as far as the member knows.
type Confirmed struct {
	noPartition
	Round    uint64
	Disputed []PartitionID
}

// A Verdict is a member's answer to a ClaimRequest.
type Verdict uint8

const (
	VerdictHold    Verdict = iota + 1 // I hold the partition, under ClaimReply.Hold
	VerdictKnows                      // ClaimReply.Hold is newer than your target
	VerdictReach                      // I reach the target, and it decides
	VerdictBusy                       // ClaimReply.Claimer claims the partition
	VerdictPromise                    // none of these, and I will not claim the partition for a while
)

var verdictNames = [...]string{"?", "hold", "knows", "reach", "busy", "promise"}

func (v Verdict) String() string { return verdictNames[v] }

// ClaimReply answers a ClaimRequest.
type ClaimReply struct {
	PartitionID
	Round   uint64
	Verdict Verdict
	Hold    Hold    // the highest hold that the member knows
	Floor   uint64  // the member's floor, as it was before the request
	Version Version // of the member's copy; zero if it has none or holds the partition
	// VerdictBusy: who claims the partition. VerdictPromise: the last holder, if it has told the
	// member that it does not decide
	Claimer string
	Replica string // the member with the holder's complete copy, as far as this one knows
}

// Nominate comes from a claimer that won its round, but has an older copy than the receiver. The
// receiver claims in its place, under the promises that the claimer got.
type Nominate struct {
	PartitionID
	Target Hold // as in the ClaimRequest
	// PromisedEpoch is the epoch of the promise that the receiver gave. Epoch is the epoch to claim.
	PromisedEpoch, Epoch uint64
	// RoundTrip is the time between the claimer's request to this member and the reply. It tells
	// the receiver how old the promises can be.
	RoundTrip time.Duration
	// StaleReplicas are all members that have a copy.
	StaleReplicas []string
}

// Release tells the voters that the claimer's round is over. They are free of their promise.
type Release struct {
	PartitionID
	Epoch uint64 // of the ClaimRequest
}

// Probe asks the target of a claim: do you still decide, under this start ID and this hold or a
// later one?
type Probe struct {
	PartitionID
	ID     uint64 // the reply repeats it
	Target Hold
	Epoch  uint64 // that the claimer wants; if the target says no, it refuses handoffs up to this epoch
}

// ProbeReply answers a Probe.
type ProbeReply struct {
	PartitionID
	ID       uint64
	Decides  bool // under the target's hold or a later one of the same start
	Claiming bool // it has a round of its own under way
	Hold     Hold // the highest hold that it knows
}

// HolderInfo says who holds a partition.
type HolderInfo struct {
	PartitionID
	Hold    Hold
	Replica string // has the complete copy; "" if nobody does
}

// HolderQuery asks a member for the HolderInfo of all partitions.
type HolderQuery struct{ noPartition }

// A StoreResult says what became of lines that were sent to a member.
type StoreResult uint8

const (
	StoreOK         StoreResult = iota + 1
	StoreSuperseded             // the member knows a higher hold, or holds the partition itself
	StoreNoBase                 // the member does not have what these are changes to: send everything
	StoreNoCapacity             // the member's table is full
	// the member starts or leaves; in a HandoffReply: only the epoch is too low, see Floor
	StoreNotReady
)

// ReplicaBatch brings lines of many partitions from their holder to a replica.
type ReplicaBatch struct {
	noPartition
	// Number rises with every Copies of a holder, and the answer repeats it. The counts of changes
	// are not enough: an answer to an earlier message with the same counts does not say whether a
	// copy was deleted meanwhile.
	Number uint64
	List   []ReplicaUpdate
	// Sent says how many of List the holder sends: node writes it. The others did not fit, and come
	// with the next Copies.
	Sent    int
	Entries // of all partitions in List. Node may use the memory of earlier lines that it finds here
}

// A ReplicaUpdate says what the lines of one partition are: everything, or what changed.
type ReplicaUpdate struct {
	PartitionID
	// NoCapacity and Ignored are for the member that receives the lines. Node writes NoRoom if it
	// cannot store them. The machine writes Ignored if it must not.
	NoCapacity, Ignored bool
	// KeepDirty is for node at the holder: another member follows the changes too. So the export of a
	// whole copy must leave them marked.
	KeepDirty bool

	Epoch uint64 // of the sender's hold
	// The lines are the changes since the version with this epoch and Seq. Epoch 0: they are
	// everything.
	BaseEpoch, BaseSeq uint64
	Seq                uint64 // the count of changes that the lines include; node writes it together with them
}

// IsFull reports whether the Copy has all lines of the partition.
func (c *ReplicaUpdate) IsFull() bool { return c.BaseEpoch == 0 }

// ReplicaBatchReply answers a Copies. What it does not refuse is stored.
type ReplicaBatchReply struct {
	noPartition
	Number  uint64
	Refused []RefusedUpdate
}

// A RefusedUpdate says why the lines of a partition were not stored.
type RefusedUpdate struct {
	PartitionID
	Hold   Hold        // the highest hold that the member knows
	Result StoreResult // never StoreOK
}

// DropReplica tells a member to delete its copy, because the holder has a complete copy elsewhere.
type DropReplica struct {
	PartitionID
	Hold Hold
	Seq  uint64 // the new replica has the changes up to here
	// LastBatch is the number of the sender's last Copies. If the member's copy is from a later
	// one, it has the copy again, and keeps it.
	LastBatch uint64
	Replica   string
}

// Handoff hands a partition over to a member that has the whole copy already. It brings the last
// changes.
type Handoff struct {
	PartitionID
	SenderHold Hold
	Hold       Hold // the receiver's new hold
	Generation table.GenerationName
	Base       Version       // the receiver must have this version; Lines are the changes since
	Seq        uint64        // node writes it together with the lines
	Leaving    bool          // the sender leaves: it may choose a receiver that is not the home
	ClaimedAgo time.Duration // see StartHolding
	Entries
}

// HandoffReply answers a Handoff.
type HandoffReply struct {
	PartitionID
	Offered Hold // Handoff.Hold
	OK      bool
	Result  StoreResult // why not, if not OK
	Hold    Hold        // the highest hold that the member knows
	Floor   uint64      // the sender must offer an epoch of at least this
}

// Return brings what the sender spent in a partition that another member has claimed meanwhile.
type Return struct {
	PartitionID
	Hold   Hold // of the holder that gets the lines
	Number uint64
	Entries
}

// ReturnReply answers a Return.
type ReturnReply struct {
	PartitionID
	Number uint64
	OK     bool // the lines were merged
	Hold   Hold // the highest hold that the member knows
}
