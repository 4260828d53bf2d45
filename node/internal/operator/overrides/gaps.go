package overrides

import "time"

// AcceptedGaps returns the IDs of the gaps in usage reports that operators have accepted.
func (t *Table) AcceptedGaps() (ids []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.all {
		if e.Kind == AcceptedGap && !e.inactive {
			ids = append(ids, e.Key)
		}
	}
	return ids
}

// JoinedAt returns when each region was first joined. The other regions keep these records, so they
// show that a region has lost its history even if none of its nodes remembers anything.
func (t *Table) JoinedAt() map[string]time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := map[string]time.Time{}
	for _, e := range t.all {
		if e.Kind != RegionJoined {
			continue
		}
		at := time.UnixMilli(e.Stamp)
		if known, found := first[e.Region]; !found || at.Before(known) {
			first[e.Region] = at
		}
	}
	return first
}
