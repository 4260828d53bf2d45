package bucket

// A limit on different values, such as "5/1h distinct", has a note for each value that came within a window. The notes lie together and are laid
// out as places are (place.go), with the value in place of the job. A value that comes again is not new, and its time begins again.
//
// The value of the note says who brought it first, so that exactly this can be taken back:
//
//	the job's hash | the check of a job
//	broughtAt      | a check without a job, at the instant at which the note begins
//	broughtAgain   | it has come more than once: nobody takes it back

const (
	broughtAgain = 1
	broughtAt    = 2
)

// writeValue notes the value of a check. It reports whether it has used room.
func (p *Partition) writeValue(now Instant, w *Want, t *tally, job JobID) (added bool) {
	if t.used > maxKeyLines {
		return false // only charges come so far, and the limit denies without this value
	}
	id, by := placeID(JobID(w.Value), w), max(uint64(job), broughtAt)
	if p.hasNote(now, id) {
		by = broughtAgain
	}
	l, added := p.note(now, id, w.Limit.Window, by)
	l.setAux(firstHit) // see isOfJob
	p.dropEndedPlaces(now, w)
	if t.used >= uint64(w.Limit.Count) {
		p.keepValues(w)
	}
	return added
}

// keepValues marks the notes of a limit that denies new values, so that a full table drops none.
func (p *Partition) keepValues(w *Want) {
	for h := range p.histories {
		notes := h.ofKey(placeKey(w.ID))
		for i := range notes {
			p.markDenying(&notes[i])
		}
	}
}

// takeBackValue forgets the value of a check that is taken back, if nobody else has brought it. at is when that was, if the check had no job; -1: it
// does not matter.
func (p *Partition) takeBackValue(now, at Instant, w *Want, job JobID) {
	p.eachNote(now, placeID(JobID(w.Value), w), func(h *history, l *line) {
		by := l.marks[fixedHits]
		if job != 0 && by != uint64(job) || job == 0 && at >= 0 && (by != broughtAt || l.fixedStart() != at) {
			return
		}
		p.dropLine(now, h, l)
	})
}
