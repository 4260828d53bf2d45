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
