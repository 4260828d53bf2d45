package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// Sightings (pending_values.go) are in memory, so they cost no replication. To move with the partition,
// they become auxiliary entries when it is frozen for a handoff or a final snapshot. The next holder
// takes them back into memory when it first needs them.
//
//	ID.Key               the value's, plus one, plus the position in the list
//	hash in ID.Entry     the value's
//	value                the job
//	length               the window of the value's ID
//	data[savedSighting]  from the most significant bit: endBefore after `at`, the position, flags
//	original instant     checkedAt

const (
	savedSighting = 3
	// The fields of data[savedSighting]. A snapshot of release 0.5.0 has it as 0, without isSaved.
	isSaved          = 1
	isOpenSighting   = 2
	sightingFlagBits = 2
	positionBits     = 8
)

// This does not compile if a position does not fit.
const _ = uint(1<<positionBits - maxSightings)

// saveSightings turns the sightings into entries. One that finds no spare capacity becomes final.
func (p *Partition) saveSightings() {
	if p.pending == nil {
		return
	}
	for i, s := range p.pending.sightings {
		id := ID{s.value.Key + 1 + uint64(i), uint64(sightingWindow)<<hashBits | s.value.Entry&hashMask}
		var buf [maxGenerations]*entry
		if len(p.entriesOf(s.value, fixedFamily, buf[:0])) == 0 {
			continue
		}
		e := p.own.find(id, fixedFamily)
		if e == nil {
			e = p.insertSpare(id, fixed)
		}
		if e != nil {
			s.store(e, i)
			p.recordChange(e)
		}
	}
	p.pending.sightings, p.pending.hasLoadedSightings = nil, false
}

func (s *sighting) store(e *entry, position int) {
	e.clear(fixed)
	e.fixedBegin(s.at, s.at+s.value.Window().Micros(), firstHit, uint64(s.job))
	e.setOriginal(s.checkedAt)
	e.data[savedSighting] = (uint64(max(s.endBefore-s.at, 0))<<positionBits|uint64(position))<<sightingFlagBits | isSaved
	if s.isOpen {
		e.data[savedSighting] |= isOpenSighting
	}
}

func sightingOf(e *entry) (s sighting, position uint64) {
	word := e.data[savedSighting]
	position = word >> sightingFlagBits & (1<<positionBits - 1)
	window := uint64(e.fixedEnd()-e.fixedStart()) / 1000
	s = sighting{
		value: ID{e.id.Key - 1 - position, window<<hashBits | e.id.Entry&hashMask},
		job:   bucket.JobID(e.data[fixedHits]), at: e.fixedStart(), isOpen: word&isOpenSighting != 0,
	}
	s.checkedAt, _ = e.original()
	if left := word >> (sightingFlagBits + positionBits); left > 0 {
		s.endBefore = s.at + bucket.Instant(left)
	}
	return s, position
}

// recentSightings returns the partition's sightings. The first call of a hold scans the partition for
// saved ones.
func (p *Partition) recentSightings(now bucket.Instant) *sightings {
	pending := p.ensurePending()
	if !pending.hasLoadedSightings {
		pending.hasLoadedSightings = true
		p.loadSightings(now)
	}
	return &pending.sightings
}

func (p *Partition) loadSightings(now bucket.Instant) {
	var saved []entry
	p.clearEvictHint()
	for gen := range p.generations {
		for i := range gen.size() {
			if e := gen.at(i); e.auxKind() == auxSighting && e.auxActive(now) {
				saved = append(saved, *e)
				e.end(now) // removing it would move entries that the check has found
				p.recordChange(e)
			}
		}
	}
	slices.SortFunc(saved, func(a, b entry) int {
		_, first := sightingOf(&a)
		_, second := sightingOf(&b)
		return cmp.Compare(first, second)
	})
	for i := range saved {
		if s, _ := sightingOf(&saved[i]); saved[i].data[savedSighting]&isSaved != 0 {
			p.pending.sightings.add(s)
		}
	}
}
