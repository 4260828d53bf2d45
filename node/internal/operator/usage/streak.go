package usage

import (
	"maps"
	"time"
)

const (
	// streakTimeout is how long a key is not denied until its streak is over.
	streakTimeout = 10 * time.Minute
	// maxStreaks bounds the memory. A key for which there is no room is denied since the slice that
	// says so.
	maxStreaks = 20_000
)

// A streak is a time in which a key was denied again and again, or in which a rule in the shadow
// would have denied it.
type streak struct{ begins, ends time.Time }

type streaks map[entryID]streak

// annotate says of the entries of a slice since when they are denied.
func (all streaks) annotate(s *Slice) {
	maps.DeleteFunc(all, func(_ entryID, k streak) bool { return s.Begins.Sub(k.ends) > streakTimeout })
	for i := range s.Entries {
		e := &s.Entries[i]
		if e.Denied+e.WouldDeny == 0 {
			continue
		}
		id := entryID{e.Key, e.Rule}
		k, known := all[id]
		if !known {
			k.begins = s.Begins
		}
		k.ends = s.Ends
		if known || len(all) < maxStreaks {
			all[id] = k
		}
		e.Since = k.begins.UnixMilli()
	}
}
