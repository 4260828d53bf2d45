package hold

import (
	"cmp"
	"fmt"
)

// A Hold records that a member holds a partition under an epoch. A higher hold supersedes a lower
// one. A hold never changes once a member has installed it.
type Hold struct {
	Epoch   uint64
	StartID uint64 // of the holder's process
	Holder  string // name of the member; "" if nobody is known to hold the partition
}

// Compare orders the holds of one partition. The higher one is newer.
func (h Hold) Compare(o Hold) int {
	return cmp.Or(cmp.Compare(h.Epoch, o.Epoch), cmp.Compare(h.StartID, o.StartID), cmp.Compare(h.Holder, o.Holder))
}

func (h Hold) less(o Hold) bool { return h.Compare(o) < 0 }

// Known reports whether h names a holder.
func (h Hold) Known() bool { return h.Epoch > 0 }

// String is for logs: "3 by n1".
func (h Hold) String() string {
	if !h.Known() {
		return "nobody"
	}
	return fmt.Sprintf("%d by %s", h.Epoch, h.Holder)
}

// A Version orders the replicas of a partition. A replica made under a higher hold is newer. Under
// one hold, the higher sequence number is newer. The zero Version means "no replica".
type Version struct {
	Epoch, StartID uint64 // of the hold under which the replica was made
	Seq            uint64 // the holder's count of changes; the next holder continues from it
}

// Compare orders versions. The higher one is newer.
func (v Version) Compare(o Version) int {
	return cmp.Or(cmp.Compare(v.Epoch, o.Epoch), cmp.Compare(v.StartID, o.StartID), cmp.Compare(v.Seq, o.Seq))
}

// A State is a node's role for a partition. README.md shows the transitions.
type State uint8

const (
	StateNone      State = iota // no entries
	StateHeld                   // this node decides, unless it is unsure
	StateReplica                // a replica, in case the holder crashes
	StateFrozen                 // a handoff is in flight, and no member decides
	StateReturning              // another member holds the partition; this node still has to return what it spent
)

var stateNames = [...]string{"none", "held", "copy", "frozen", "returning"}

func (s State) String() string { return stateNames[s] }

// Every change of holder raises the epoch of a partition. Three rules choose the next epoch:
//
//   - Claims use odd epochs, and handoffs use even ones. The sender of a handoff may learn that the
//     receiver holds the partition under epoch 4. Because 4 is even, this proves that the handoff
//     arrived. A claim by the same receiver, from an older replica, would have an odd epoch.
//   - A node that started alone claims epoch 1.
//   - All other first claims use epoch 3.
//
// The last two rules are for a node that reached none of its seeds and started alone, as one side
// of a network partition. The cluster may still exist, and may hold every partition. When the two
// meet, the cluster's holds are higher, however recent the lone node's start ID is. The lone node
// steps down and returns what it has spent. Two lone nodes that meet compare start IDs, as all
// holds of one epoch do.

const (
	aloneEpoch = 1
	firstEpoch = 3
)

func claimEpoch(above uint64) uint64 { return (above + 1) | 1 }

func handoffEpoch(above uint64) uint64 { return (above + 2) &^ 1 }

// epochToClaim returns the epoch for a claim. It is higher than above, unless this node is alone.
func (m *Machine) epochToClaim(above uint64) uint64 {
	switch {
	case m.alone:
		return aloneEpoch
	case m.ruleEnabled(RuleFirstEpoch):
		return max(claimEpoch(above), firstEpoch)
	}
	return claimEpoch(above)
}
