package bucket

import "errors"

// An Op is what a check does with its hits.
type Op uint8

const (
	// Ask spends the hits if all limits allow it. It is the only Op that needs no job.
	Ask Op = iota
	// Once is an idempotent Ask: it counts once per job, however often the check is repeated.
	Once
	// Charge spends the hits even if that exceeds the limits. If it has a job, it counts once per
	// job.
	Charge
	// Reserve is Once for an estimated cost. It also acquires a slot under each concurrency limit.
	Reserve
	// Settle reports a job's actual cost. It refunds or charges the difference from the
	// reservation, and releases the job's concurrency slots.
	Settle
	// Renew restarts the timeout of a job's concurrency slots.
	Renew
	// Undo rolls back everything that a job has spent with Once or Reserve. It is used when another
	// check in the same group was denied.
	Undo

	opCount
)

// Ops is the number of Op values, for arrays of counters.
const Ops = int(opCount)

var opNames = [opCount]string{"ask", "once", "charge", "reserve", "settle", "renew", "undo"}

func (o Op) String() string {
	if o < opCount {
		return opNames[o]
	}
	return "unknown"
}

// Known reports whether this release knows the Op.
func (o Op) Known() bool { return o < opCount }

// Asks reports whether a limit can deny the operation.
func (o Op) Asks() bool { return o <= Once || o == Reserve }

// AsReserved is the number of hits of a Settle whose actual cost equals its reservation.
const AsReserved = -1

// Refundable says what the settlement of a reservation may refund. What it may refund is not spent
// for certain: it starts no lockout, and a check that it denies is told to retry soon.
type Refundable uint8

const (
	// RefundableHits is for an estimated cost. Limits on requests keep what was spent.
	RefundableHits Refundable = iota
	// RefundableNothing is for a known cost. The job reserves only concurrency slots.
	RefundableNothing
	// RefundableAll is for a job that may not count at all. With Settle, it makes a cost of 0 refund
	// limits on requests too. Older releases ignore it and need a separate refund with Once. That
	// refund carries RefundableAll as well, and this release skips it.
	RefundableAll
)

// A JobID is the hash of the ID that a caller gave its job. 0 means no job.
type JobID uint64

// A Job is the operation of a check and the job that it applies to.
type Job struct {
	Op Op
	ID JobID
}

// ErrBadJob is returned for a job that fails [Job.Valid]. Nothing was spent.
var ErrBadJob = errors.New("bucket: invalid job: the operation needs a job ID or a different number of hits; call Job.Valid first")

// Valid reports whether the job has an ID if its Op needs one, and whether hits is in range for the
// Op.
func (j Job) Valid(hits int64) bool {
	least := int64(0)
	switch j.Op {
	case Once:
		least = -maxHits
	case Settle:
		least = AsReserved
	}
	hasID, needsID := j.ID != 0, j.Op != Ask
	return j.Op.Known() && least <= hits && hits <= maxHits && (hasID == needsID || j.Op == Charge)
}

const maxHits = 1<<32 - 1

// Do decides a check of a job. Where it spends, it spends on all wants or none, as Take does. A
// check of a job that was counted already spends nothing and is allowed; Outcome.Repeat says so.
// With 0 hits, Once and Charge only look.
//
// Errors are those of Take, and ErrBadJob.
func (p *Partition) Do(now Instant, wants []Want, job Job, hits int64, out *Outcome) error {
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
	case Settle:
		p.settle(now, wants, job.ID, hits, out)
	case Renew:
		p.renew(now, wants, job.ID, out)
	case Undo:
		if hits == EndLockouts && p.markOf(now, job.ID) == 0 {
			p.endLockouts(now, wants)
		}
		p.undo(now, wants, job.ID, uint64(hits), out)
	default:
		p.count(now, wants, job, hits, out)
	}
	return nil
}

// count decides a check that spends, unless its job was counted before.
func (p *Partition) count(now Instant, wants []Want, job Job, hits int64, out *Outcome) {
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
	if wants[0].Refundable == RefundableAll {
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
func (p *Partition) knows(now Instant, wants []Want, job Job, mark uint64) bool {
	if placeOf(wants) >= 0 {
		return mark < endedMark && p.hasPlaces(now, wants, job.ID)
	}
	if mark != 0 || job.Op != Reserve {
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
func (p *Partition) undo(now Instant, wants []Want, job JobID, hits uint64, out *Outcome) {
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
				if w.Limit.Unit == Values {
					p.takeBackValue(now, at, w, job)
				}
			}
		}
	})
	p.dropNotes(now, markID(job))
	for i := range wants {
		p.dropNotes(now, ticketID(job, wants[i].ID))
		if wants[i].Limit.Unit == Places {
			p.dropNotes(now, placeID(job, &wants[i]))
		}
	}
	p.tell(now, wants, out)
}

// tell says how the limits stand, to a check that is allowed and may have given hits back.
func (p *Partition) tell(now Instant, wants []Want, out *Outcome) {
	p.deny(now, wants, -1, out)
	for i := range wants {
		if w, t := &wants[i], &p.tallyBuf[i]; t.used >= uint64(w.Limit.Most()) {
			p.keepLines(w, t) // the limit still denies: the key is in debt, or COUNT was lowered
		}
	}
}

// deny says how the limits stand, to a check that want `by` denies; -1: it is allowed.
func (p *Partition) deny(now Instant, wants []Want, by int, out *Outcome) {
	*out = Outcome{Each: out.Each, By: -1, Allowed: by < 0}
	ts := p.tallies(len(wants))
	for i := range wants {
		t := &ts[i]
		p.tally(now, &wants[i], 0, t)
		t.fits = i != by
	}
	p.report(now, wants, ts, 0, out)
}
