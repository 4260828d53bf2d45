package hold

import (
	"cmp"
	"fmt"
)

// A Hold says that a member holds a partition since an epoch. A higher hold is newer: it replaced
// the lower one. A hold never changes once a member has installed it.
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

// A Version says how new a copy of a partition is. Copies made under a higher hold are newer. Under
// one hold, the copy with more changes is newer. The zero Version means "no copy".
type Version struct {
	Epoch, StartID uint64 // of the hold under which the copy was made
	Seq            uint64 // the holder's count of changes; the next holder goes on counting from it
}

// Compare orders versions. The higher one is newer.
func (v Version) Compare(o Version) int {
	return cmp.Or(cmp.Compare(v.Epoch, o.Epoch), cmp.Compare(v.StartID, o.StartID), cmp.Compare(v.Seq, o.Seq))
}

// A State is what a node has of a partition. The package page shows how one state follows another.
type State uint8

const (
	StateNone      State = iota // no lines
	StateHeld                   // this node decides, unless it is unsure
	StateReplica                // a copy, for the case that the holder crashes
	StateFrozen                 // a handoff is under way: nobody decides
	StateReturning              // another member holds the partition; this node still has to return what it spent
)

var stateNames = [...]string{"none", "held", "copy", "frozen", "returning"}

func (s State) String() string { return stateNames[s] }
