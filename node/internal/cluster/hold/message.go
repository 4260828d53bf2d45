package hold

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// A Message is sent from one member's machine to another's. It may be delayed, duplicated,
// reordered or lost. Most messages are about one partition. The connection identifies the sender by
// name and start ID.
type Message interface{ Partition() int }

// A PartitionID is the partition that a message is about.
type PartitionID uint16

// Partition returns the number of the partition.
func (p PartitionID) Partition() int { return int(p) }

// noPartition is embedded in messages about no partition or about several. Their Partition is 0.
type noPartition struct{}

func (noPartition) Partition() int { return 0 }

// Entries are the exported entries of a partition in a message. They are opaque to the machine.
type Entries any

// ClaimRequest asks a voter whether it holds the partition, reaches its holder, or is claiming it too.
type ClaimRequest struct {
	PartitionID
	Round  uint64 // number of the round; the reply repeats it
	Target Hold   // the hold that this claim would replace; the claimer's own hold after a pause
	// InFlight means that Target is only the claimer's own Handoff, which got no reply. Voters must
	// not treat it as installed.
	InFlight bool
	Epoch    uint64 // that the claimer wants to hold the partition under
	Scale    Scale  // of the round's timeouts; the voter's probe and promise follow it
}

// Confirm is sent by a member that was paused. It asks whether any of these partitions was claimed
// meanwhile.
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

// Confirmed is the reply to a Confirm. As far as its sender knows, only the disputed partitions may
// have been claimed.
type Confirmed struct {
	noPartition
	Round    uint64
	Disputed []PartitionID
}

// A Verdict is a voter's reply to a ClaimRequest.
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

// ClaimReply is the reply to a ClaimRequest.
type ClaimReply struct {
	PartitionID
	Round   uint64
	Verdict Verdict
	Hold    Hold    // the highest hold that the member knows
	Floor   uint64  // the member's floor, as it was before the request
	Version Version // of the member's replica; zero if it has none or holds the partition
	// With VerdictBusy, Claimer is the member that claims the partition. With VerdictPromise it is
	// the last holder, if that has told the voter that it does not decide.
	Claimer string
	Replica string // the holder's complete replica, as far as the voter knows
}

// Nominate is sent by a claimer that won its round, but has an older replica than the receiver. The
// receiver becomes the holder instead, under the promises that the claimer got.
type Nominate struct {
	PartitionID
	Target Hold // as in the ClaimRequest
	// PromisedEpoch is the epoch of the promise that the receiver gave. Epoch is the epoch to claim.
	PromisedEpoch, Epoch uint64
	// RoundTrip is the time between the claimer's request to this member and the reply. It tells
	// the receiver how old the promises can be.
	RoundTrip time.Duration
	// StaleReplicas are all members that have a replica.
	StaleReplicas []string
}

// Release tells the voters that the claimer's round is over, which frees them from their promises.
type Release struct {
	PartitionID
	Epoch uint64 // of the ClaimRequest
}

// Probe asks the target of a claim whether it still decides, under this start ID and under this
// hold or a later one.
type Probe struct {
	PartitionID
	ID     uint64 // the reply repeats it
	Target Hold
	Epoch  uint64 // that the claimer wants; if the target says no, it refuses handoffs up to this epoch
}

// ProbeReply is the reply to a Probe.
type ProbeReply struct {
	PartitionID
	ID       uint64
	Decides  bool // under the target's hold or a later one of the same start
	Claiming bool // it has a round of its own in progress
	Hold     Hold // the highest hold that it knows
}

// HolderInfo announces who holds a partition.
type HolderInfo struct {
	PartitionID
	Hold    Hold
	Replica string // the complete replica; "" if there is none
}

// HolderQuery asks a member for the HolderInfo of all partitions.
type HolderQuery struct{ noPartition }

// A StoreResult is the outcome of sending entries to a member.
type StoreResult uint8

const (
	StoreOK         StoreResult = iota + 1
	StoreSuperseded             // the member knows a higher hold, or holds the partition itself
	StoreNoBase                 // the member lacks the base version, and needs a full sync
	StoreNoCapacity             // the member's table is full
	// The member is starting or leaving. In a HandoffReply: only the epoch is too low, see Floor.
	StoreNotReady
)

// ReplicaBatch carries the entries of many partitions from their holder to a replica.
type ReplicaBatch struct {
	noPartition
	// Number increases with every batch of a holder, and the reply repeats it. Sequence numbers are
	// not enough: a reply to an earlier batch with the same ones does not show whether the replica
	// was dropped meanwhile.
	Number uint64
	List   []ReplicaUpdate
	// Sent is the number of updates in List that are sent, and is set by package node. The others
	// did not fit, and follow in the next batch.
	Sent    int
	Entries // of all partitions in List. Package node may reuse the memory that it finds here
}

// A ReplicaUpdate describes one partition's entries in a batch: a full sync, or the changes since a
// base version.
type ReplicaUpdate struct {
	PartitionID
	// NoCapacity and Ignored are used by the receiver. Package node sets NoCapacity if it cannot
	// store the entries. The machine sets Ignored if they must not be stored.
	NoCapacity, Ignored bool
	// KeepDirty is used by the sender. Another replica is receiving the changes, so the export of
	// this full sync must leave the dirty marks.
	KeepDirty bool

	Epoch uint64 // of the sender's hold
	// The entries are the changes since the version with this epoch and sequence number. BaseEpoch
	// 0 means a full sync.
	BaseEpoch, BaseSeq uint64
	Seq                uint64 // the sequence number of the export; package node sets it
}

// IsFull reports whether the update has all entries of the partition.
func (c *ReplicaUpdate) IsFull() bool { return c.BaseEpoch == 0 }

// ReplicaBatchReply is the reply to a ReplicaBatch. Every update that it does not refuse is stored.
type ReplicaBatchReply struct {
	noPartition
	Number  uint64
	Refused []RefusedUpdate
}

// A RefusedUpdate gives the reason why the entries of a partition were not stored.
type RefusedUpdate struct {
	PartitionID
	Hold   Hold        // the highest hold that the member knows
	Result StoreResult // never StoreOK
}

// DropReplica tells a member to delete its replica, because the holder has a complete one elsewhere.
type DropReplica struct {
	PartitionID
	Hold Hold
	Seq  uint64 // the new replica has the changes up to here
	// LastBatch is the number of the sender's last batch. If the member's replica is from a later
	// batch, it has become a replica again and keeps it.
	LastBatch uint64
	Replica   string
}

// Handoff transfers a partition to a member that is already a complete replica. It carries the
// final changes.
type Handoff struct {
	PartitionID
	SenderHold Hold
	Hold       Hold // the receiver's new hold
	Generation table.GenerationName
	Base       Version       // the receiver must have this version; Entries are the changes since
	Seq        uint64        // the sequence number of the export; package node sets it
	Leaving    bool          // the sender is leaving, so it may choose a receiver that is not the home
	ClaimedAgo time.Duration // see StartHolding
	Entries
}

// HandoffReply is the reply to a Handoff.
type HandoffReply struct {
	PartitionID
	Offered Hold // Handoff.Hold
	OK      bool
	Result  StoreResult // why not, if not OK
	Hold    Hold        // the highest hold that the member knows
	Floor   uint64      // the sender must offer an epoch of at least this
}

// Return carries what the sender spent in a partition that another member has claimed meanwhile.
type Return struct {
	PartitionID
	Hold   Hold // of the holder that receives the entries
	Number uint64
	Entries
	// SentAt is when package node exported the entries, by its clock.
	SentAt uint64
}

// ReturnReply is the reply to a Return.
type ReturnReply struct {
	PartitionID
	Number uint64
	OK     bool // the entries were merged
	Hold   Hold // the highest hold that the member knows
}
