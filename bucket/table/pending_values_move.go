package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// Sightings (pending_values.go) are in memory, so they cost no replication. To move with the partition,
// they become auxiliary entries when it is frozen for a handoff or a final snapshot. The next holder
// takes them back into memory when it first needs them.
//
//	ID.Key               the value's, plus one, plus the position in the list
//	hash in ID.Entry     the value's
//	value                the job
//	length               the window of the value's ID
//	savedSighting        from the most significant bit: endBefore after `at`, the position, flags
//	original instant     checkedAt

const (
	savedSighting = counter.Extra1
	// The fields of the word savedSighting. A snapshot of release 0.5.0 has it as 0, without isSaved.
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
		id := ID{Key: s.value.Key + 1 + uint64(i), Entry: uint64(sightingWindow)<<hashBits | s.value.Entry&hashMask}
		var buf [maxGenerations]*entry
		if len(p.entriesOf(s.value, counter.FixedFamily, buf[:0])) == 0 {
			continue
		}
		e := p.own.find(id, counter.FixedFamily)
		if e == nil {
			e = p.insertSpare(id, counter.Fixed)
		}
		if e != nil {
			s.store(e, i)
			p.recordChange(e)
		}
	}
	p.pending.sightings, p.pending.hasLoadedSightings = nil, false
}

func (s *sighting) store(e *entry, position int) {
	e.Clear(counter.Fixed)
	e.BeginFixed(s.at, s.at+s.value.Window().Micros(), counter.FirstHit, uint64(s.job))
	e.SetOriginal(s.checkedAt)
	e.SetExtra(savedSighting, (uint64(max(s.endBefore-s.at, 0))<<positionBits|uint64(position))<<sightingFlagBits|isSaved)
	if s.isOpen {
		e.SetExtra(savedSighting, e.Extra(savedSighting)|isOpenSighting)
	}
}

func sightingOf(e *entry) (s sighting, position uint64) {
	word := e.Extra(savedSighting)
	position = word >> sightingFlagBits & (1<<positionBits - 1)
	window := uint64(e.FixedEnd()-e.FixedStart()) / 1000
	s = sighting{
		value: ID{Key: e.ID.Key - 1 - position, Entry: window<<hashBits | e.ID.Entry&hashMask},
		job:   bucket.JobID(e.FixedValue()), at: e.FixedStart(), isOpen: word&isOpenSighting != 0,
	}
	s.checkedAt, _ = e.Original()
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
			if e := gen.at(i); auxKindOf(e) == auxSighting && e.IsActive(now) {
				saved = append(saved, *e)
				e.Expire(now) // removing it would move entries that the check has found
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
		if s, _ := sightingOf(&saved[i]); saved[i].Extra(savedSighting)&isSaved != 0 {
			p.pending.sightings.add(s)
		}
	}
}
