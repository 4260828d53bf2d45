package knownrules

import (
	"slices"

	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
)

// A clusterRoom bounds the records as a node bounds what it sees. Without it, each restart would add as many again.
type clusterRoom struct {
	names           sentrules.Room
	variants        map[sentrules.Name][]*Sent
	records, direct int
}

func newClusterRoom(stored map[string]*Sent) *clusterRoom {
	r := &clusterRoom{variants: map[sentrules.Name][]*Sent{}}
	for _, s := range stored {
		r.take(s)
	}
	return r
}

// admit takes room for a new record, if there is any.
func (r *clusterRoom) admit(s *Sent) bool {
	if !r.fits(s) {
		return false
	}
	r.take(s)
	return true
}

func (r *clusterRoom) fits(s *Sent) bool {
	known := r.variants[s.Name()]
	switch {
	case s.Scope != 0:
		return r.direct < maxDirect
	case len(known) == 0:
		return r.names.Fits(&s.Variant)
	case len(known) >= sentrules.MaxVariants || r.records >= maxRecords:
		return false
	}
	// Half of a rule's room is for variants with counters of their own, which no command could reach otherwise.
	counters := s.Counters()
	return len(known) < sentrules.MaxVariants/2 || !slices.ContainsFunc(known, func(other *Sent) bool { return other.Counters() == counters })
}

func (r *clusterRoom) take(s *Sent) {
	r.records++
	if s.Scope != 0 {
		r.direct++
		return
	}
	r.names.Take(&s.Variant)
	r.variants[s.Name()] = append(r.variants[s.Name()], s)
}
