package hold

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// An Effect is something that node must do. Node carries effects out in order, and none of them can
// fail: the machine learns in an event's fields what is possible before it decides. Send comes by
// the thousand, so it is a pointer.
type Effect interface{ effect() }

// Send sends a message to a member. Copies, Handoff and Return need lines: node reads them from the
// table when it sends the message, and writes their Seq into the message. The machine keeps the
// message and reads Seq from there. Node sends a repeated Handoff with the same lines as before.
type Send struct {
	To      string
	Message Message
}

// StartHolding makes this node the holder: it decides the partition's checks from now on.
//
// With ResumeHistory, node goes on writing into the existing history of that name, after it has
// merged the lines that came with a Handoff. Without it, node begins a new history, and what the
// copy has counts beside it.
type StartHolding struct {
	Partition        int
	Hold             Hold
	Generation       table.GenerationName
	ResumeGeneration bool
	Seq              uint64   // the partition's count of changes goes on from here
	Handoff          *Handoff // has the last lines of a handoff; nil after a claim
	Reason           Reason
	Previous         Hold // the hold that this one replaces
	// ClaimedAgo says how long ago a part of the lines was claimed, 0 for never. Until a window has
	// passed since then, answers may miss some hits.
	ClaimedAgo time.Duration
}

// A Reason says why a node became the holder of a partition.
type Reason uint8

const (
	ReasonInitial               Reason = iota // as far as anybody knows, nobody ever held it
	ReasonHandedOver                          // the last holder handed it over
	ReasonClaimedWithReplica                  // the last holder was silent; a copy had what it spent
	ReasonClaimedWithoutReplica               // the last holder was silent, and nobody had a copy
	ReasonResumed                             // this node held it before a pause, and nobody has claimed it since
)

var reasonNames = [...]string{"began", "handed", "copied", "reset", "resumed"}

func (w Reason) String() string { return reasonNames[w] }

// Freeze stops all spending in the partition. StartHolding, Thaw or StopHolding ends the freeze.
type Freeze struct{ Partition int }

// Thaw ends a freeze because the handoff was refused. This node decides as before.
type Thaw struct{ Partition int }

// StopHolding ends this node's hold. The lines stay in the table, as a copy or to be returned to
// the new holder.
type StopHolding struct {
	Partition int
	NewHold   Hold // of the next holder; this node's own hold if it quits
	// HandedOver says that this node handed the partition over. Otherwise another member has
	// claimed it.
	HandedOver bool
}

// StoreBatch stores the lines of the Copies that the machine is handling, except those with
// Copy.Ignored. A whole copy replaces what is there. Changes are added to it.
type StoreBatch struct{ Batch *ReplicaBatch }

// BatchAcknowledged says that another member has what was sent in this Copies.
type BatchAcknowledged struct{ Batch *ReplicaBatch }

// MergeReturn merges the lines of the message that the machine is handling into a partition that
// this node holds, history by history.
type MergeReturn struct {
	Partition int
	Return    *Return
}

// ClearEntries deletes all lines of the partition.
type ClearEntries struct{ Partition int }

// RouteChanged says that Machine.Route may return another route for the partition.
type RouteChanged struct{ Partition int }

// Unacknowledged says that lines that were sent last may be lost. Node sends them again with the
// next ones.
type Unacknowledged struct {
	Partition int
	Batch     *ReplicaBatch // has the lines, under this index of its list; nil: they are in Handoff
	Index     int
	Handoff   *Handoff
}

// WasPaused says that this node was paused. Node drops all connections, because what waits in them
// is old.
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
