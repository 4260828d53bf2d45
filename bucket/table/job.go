package table

import (
	"errors"

	"github.com/stint-limiter/stint/bucket"
)

// A Job is the operation of a check and the job that it applies to.
type Job struct {
	Op bucket.Op
	ID bucket.JobID
}

// ErrBadJob is returned for a job that fails [Job.Valid]. Nothing was spent.
var ErrBadJob = errors.New("bucket: invalid job: the operation needs a job ID or a different number of hits; call Job.Valid first")

// Valid reports whether the job has an ID if its Op needs one, and whether hits is in range for the
// Op.
func (j Job) Valid(hits int64) bool {
	least := int64(0)
	switch j.Op {
	case bucket.Once:
		least = -bucket.MaxHits
	case bucket.Settle:
		least = bucket.AsReserved
	}
	hasID, needsID := j.ID != 0, j.Op != bucket.Ask
	return j.Op.Known() && least <= hits && hits <= bucket.MaxHits && (hasID == needsID || j.Op == bucket.Charge)
}

// Do decides a check of a job. Where it spends, it spends on all wants or none, as Take does. A
// check of a job that was counted already spends nothing and is allowed; Outcome.Repeat says so.
// With 0 hits, Once and Charge only look.
//
// Errors are those of Take, and ErrBadJob.
func (p *Partition) Do(now bucket.Instant, wants []Want, job Job, hits int64, out *bucket.Outcome) error {
	for i := range wants {
		if !wants[i].Limit.Valid() {
			return ErrBadWants
		}
	}
	if !job.Valid(hits) {
		return ErrBadJob
	}
	if err := p.lockToDecide(wants); err != nil {
		return err
	}
	defer p.mu.Unlock()
	now = clamp(now)
	switch job.Op {
	case bucket.Settle:
		p.settle(now, wants, job.ID, hits, out)
	case bucket.Renew:
		p.renew(now, wants, job.ID, out)
	case bucket.Undo:
		if hits == bucket.EndLockouts && p.markOf(now, job.ID) == 0 {
			p.endLockouts(now, wants)
		}
		p.undo(now, wants, job.ID, uint64(hits), out)
	default:
		p.count(now, wants, job, hits, out)
	}
	return nil
}

// count decides a check that spends, unless its job was counted before.
func (p *Partition) count(now bucket.Instant, wants []Want, job Job, hits int64, out *bucket.Outcome) {
	if job.ID != 0 {
		mark, by := p.markOf(now, job.ID), -1
		known := p.knows(now, wants, job, mark)
		if !known && mark >= endedMark {
			by = placeOf(wants) // a late copy of a reservation must get no place
		}
		if known || by >= 0 {
			p.deny(now, wants, by, out)
			out.Repeat, out.Settled = true, mark >= settledMark
			return
		}
	}
	if hits >= 0 {
		p.decide(now, wants, job, uint64(hits), out, p.tallies(len(wants)))
		return
	}
	if wants[0].Refundable == bucket.RefundableAll {
		p.tell(now, wants, out)
		return
	}
	if !p.reserveEvicting(now, wants, 1) {
		p.answerFull(out, 1)
		return
	}
	p.refundAndTell(now, wants, uint64(-hits), 0, out)
	p.writeMark(now, job.ID, countedMark)
}

// knows reports whether a job was counted, so that a repeated check spends nothing. mark is what
// markOf says of it.
//
// The mark of a job lasts a minute, and its place may end sooner or later. Under a limit on what
// runs at once only the place says that the job may run. So a job whose place has ended must take a
// new one.
func (p *Partition) knows(now bucket.Instant, wants []Want, job Job, mark uint64) bool {
	if placeOf(wants) >= 0 {
		return mark < endedMark && p.hasPlaces(now, wants, job.ID)
	}
	if mark != 0 || job.Op != bucket.Reserve {
		return mark != 0
	}
	for i := range wants {
		if p.hasNote(now, ticketID(job.ID, wants[i].ID)) {
			return true
		}
	}
	return false
}

// undo gives back what a job has spent under every want, and forgets the job. It does nothing for
// an unknown job, nor for a settled one, whose hits were given back already.
func (p *Partition) undo(now bucket.Instant, wants []Want, job bucket.JobID, hits uint64, out *bucket.Outcome) {
	if mark := p.markOf(now, job); mark >= endedMark {
		p.tell(now, wants, out)
		out.Repeat, out.Settled = true, mark >= settledMark
		return
	}
	p.eachNote(now, markID(job), func(h *history, l *line) {
		at, travelled := p.notedAt(l)
		for i := range wants {
			if w := &wants[i]; !sameLineEarlier(wants, i) {
				p.giveBack(now, at, travelled, w, w.spends(hits), h)
				p.removeReserved(at, w.ID, w.spends(hits))
				if w.Limit.Unit == bucket.Values {
					p.takeBackValue(now, at, w, job)
				}
			}
		}
	})
	p.dropNotes(now, markID(job))
	for i := range wants {
		p.dropNotes(now, ticketID(job, wants[i].ID))
		if wants[i].Limit.Unit == bucket.Places {
			p.dropNotes(now, placeID(job, &wants[i]))
		}
	}
	p.tell(now, wants, out)
}

// tell says how the limits stand, to a check that is allowed and may have given hits back.
func (p *Partition) tell(now bucket.Instant, wants []Want, out *bucket.Outcome) {
	p.deny(now, wants, -1, out)
	for i := range wants {
		if w, t := &wants[i], &p.tallyBuf[i]; t.used >= uint64(w.Limit.Most()) {
			p.keepLines(w, t) // the limit still denies: the key is in debt, or COUNT was lowered
		}
	}
}

// deny says how the limits stand, to a check that want `by` denies; -1: it is allowed.
func (p *Partition) deny(now bucket.Instant, wants []Want, by int, out *bucket.Outcome) {
	*out = bucket.Outcome{Each: out.Each, By: -1, Allowed: by < 0}
	ts := p.tallies(len(wants))
	for i := range wants {
		t := &ts[i]
		p.tally(now, &wants[i], 0, t)
		t.fits = i != by
	}
	p.report(now, wants, ts, 0, out)
}
