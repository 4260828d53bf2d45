package hold

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// An Effect is something that package node must do. Effects are executed in order, and none can
// fail, because an event's fields tell the machine beforehand what is possible. Send is a pointer,
// because a step can emit thousands.
type Effect interface{ effect() }

// Send sends a message to a member. ReplicaBatch, Handoff and Return need entries: package node
// exports them from the table when it sends the message, and writes their Seq into it. The machine
// keeps the message and reads Seq from there. A repeated Handoff is sent with the same entries as
// before.
type Send struct {
	To      string
	Message Message
	// MayWait says that the message needs no packet of its own, and may wait for the next heartbeat.
	MayWait bool
}

// StartHolding makes this node the holder: it decides the partition's checks from now on.
//
// With ResumeGeneration, package node merges the entries of the Handoff, if any, and continues the
// existing generation of that name. Otherwise it starts a new generation, and the replicated
// entries count in addition to it.
type StartHolding struct {
	Partition        int
	Hold             Hold
	Generation       table.GenerationName
	ResumeGeneration bool
	Seq              uint64   // the partition's sequence number continues from here
	Handoff          *Handoff // has the final changes of a handoff; nil after a claim
	Reason           Reason
	Previous         Hold // the hold that this one replaces
	// OwnEntries is the version of the entries that a claim starts from, unless a holder has replicated them.
	// OldestReplica is the lowest start ID among the other members that have some, or 0.
	OwnEntries    Version
	OldestReplica uint64
	// ClaimedAgo is the time since the partition was last claimed, or 0 if it never was. Until a
	// window has passed since then, decisions may miss some hits.
	ClaimedAgo time.Duration
}

// A Reason says why a node became the holder of a partition.
type Reason uint8

const (
	ReasonInitial               Reason = iota // it has no known earlier holder
	ReasonHandedOver                          // the last holder handed it off
	ReasonClaimedWithReplica                  // the last holder was silent, and a replica had its counters
	ReasonClaimedWithoutReplica               // the last holder was silent, and no member had a replica
	ReasonResumed                             // this node held it before a pause, and nobody has claimed it since
)

var reasonNames = [...]string{"began", "handed", "copied", "reset", "resumed"}

func (w Reason) String() string { return reasonNames[w] }

// Freeze stops all spending in the partition. StartHolding, Thaw or StopHolding ends the freeze.
type Freeze struct{ Partition int }

// Thaw ends a freeze because the handoff was refused. This node resumes deciding.
type Thaw struct{ Partition int }

// StopHolding ends this node's hold. The entries stay in the table, as a replica or to be returned
// to the new holder.
type StopHolding struct {
	Partition int
	NewHold   Hold // of the next holder; this node's own hold if it quits
	// HandedOver is true after a handoff, and false if another member has claimed the partition.
	HandedOver bool
}

// StoreBatch stores the updates of the batch that the machine is handling, except those with
// ReplicaUpdate.Ignored. A full sync replaces the partition's entries, and an incremental update is
// applied to them.
type StoreBatch struct{ Batch *ReplicaBatch }

// BatchAcknowledged reports that the replica has replied to this batch.
type BatchAcknowledged struct{ Batch *ReplicaBatch }

// MergeReturn merges the entries of the Return that the machine is handling into a partition that
// this node holds, generation by generation.
type MergeReturn struct {
	Partition int
	Return    *Return
}

// ClearEntries deletes all entries of the partition.
type ClearEntries struct{ Partition int }

// RouteChanged reports that Machine.Route may return a different route for the partition.
type RouteChanged struct{ Partition int }

// Unacknowledged reports that sent entries may be lost. Package node marks them as dirty, so that
// they are sent again.
type Unacknowledged struct {
	Partition int
	Batch     *ReplicaBatch // has the entries at List[Index]; nil: they are in Handoff
	Index     int
	Handoff   *Handoff
}

// WasPaused reports that this node was paused. Package node drops all connections, because the data
// buffered in them is stale.
type WasPaused struct{ For time.Duration }

func (*Send) effect()             {}
func (StartHolding) effect()      {}
func (Freeze) effect()            {}
func (Thaw) effect()              {}
func (StopHolding) effect()       {}
func (StoreBatch) effect()        {}
func (BatchAcknowledged) effect() {}
func (MergeReturn) effect()       {}
func (ClearEntries) effect()      {}
func (RouteChanged) effect()      {}
func (Unacknowledged) effect()    {}
func (WasPaused) effect()         {}
