package overrides

import (
	"slices"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Removed and expired records are retained so that a member that was down cannot bring them back.
// That must not keep an operator from blocking a caller today. So when they take more room than is
// left, a purge ends their retention up to a stamp. All members then prune the same records, and
// their stores still converge.

const (
	purgeKind = "purge"
	// minPurge is the fewest inactive records that are worth a purge.
	minPurge = 1000
)

// A purge has that stamp as its key.
type purge struct{ replica.Header }

// purges is what a table knows of them.
type purges struct {
	through int64 // the highest stamp that one has had
	isNew   bool  // through has risen since the table has last looked at all entries
}

func (all *purges) note(p *purge) {
	stamp, _ := strconv.ParseInt(p.Key, 10, 64)
	if stamp = min(stamp, p.Stamp); stamp > all.through {
		all.through, all.isNew = stamp, true
	}
}

// purged returns the records whose retention a purge has ended. The caller holds t.mu.
func (t *Table) purged(now time.Time) (list []*replica.Entry) {
	take := func(entries []*entry) {
		for _, e := range entries {
			if e.Stamp <= t.purges.through && !e.IsActive(now) {
				list = append(list, e.stored)
			}
		}
	}
	switch {
	case t.purges.isNew:
		t.purges.isNew = false
		for _, entries := range t.byIndexKey {
			take(entries)
		}
	case t.purges.through > 0:
		for _, indexKey := range slices.Compact(slices.Sorted(slices.Values(t.touched))) {
			take(t.byIndexKey[indexKey])
		}
	}
	return list
}

// makeRoom purges the older half of the inactive records, if they crowd out others.
func (t *Table) makeRoom(now time.Time) {
	stamps := t.crowdingStamps()
	if len(stamps) == 0 {
		return
	}
	slices.Sort(stamps)
	through := strconv.FormatInt(stamps[len(stamps)/2], 10)
	// If it fails, so does the change that needs the room.
	_, _ = t.store.Put(now, &purge{Kind: purgeKind, Key: through, Expires: now.Add(replica.KeepReplaced).UnixMilli()})
}

// crowdingStamps returns the stamps of the inactive records if those need a purge.
func (t *Table) crowdingStamps() (stamps []int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isCrowded := t.inactive >= MaxRecords/2 || (t.freeBytes != nil && t.inactiveBytes > t.freeBytes())
	if !isCrowded || t.inactive < minPurge {
		return nil
	}
	for e := range t.entries {
		if e.inactive {
			stamps = append(stamps, e.Stamp)
		}
	}
	return stamps
}
