package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A job is work to which its caller gave an id. What the holder must remember of it are notes:
//
//	note   | ID.Key         | window          | rest of ID.Line          | value
//	mark   | the job's hash | 1 minute        | markRest                 | how far the job is (countedMark to settledMark)
//	ticket | the job's hash | 1 hour and 1 ms | hash of the limit's line | the hits that are reserved
//	place  | of the limit   | max + 0–1023 ms | 28 bits of the job's     | 1
//
// Other notes are the different values that a limit counts (value.go), and offences (offence.go).
//
// A note is a line like any other: it takes its room in the table, travels with its partition, and
// older releases can keep it. It is laid out as a fixed window that begins when the note is written
// and is not aligned to a clock. So the instant at which hits were reserved is exact, also after a
// handoff.
//
// A place has ten more bits of the job's hash in its window. With 28 bits alone, two of 300 jobs at
// once had the same line in one of 300 tries.

const (
	jobRecordWindow bucket.Window = 60 * 1000
	jobRecordHash                 = 0x3a7c9e1
	// ticketWindow is a window that hardly any limit has, so that tickets can be told from the
	// lines of limits.
	ticketWindow bucket.Window = 60*60*1000 + 1

	// The values of a mark. Compare them with >=: where a partition folds its histories, the values
	// of a few marks add up.
	jobCounted = 1       // the job has spent something
	jobEnded   = 1 << 16 // a settlement came, and found nothing to settle
	jobSettled = 1 << 32 // the cost of the job is known

	// auxEpoch is the place in a note's marks that has the hold under which it was written. It does
	// not travel.
	auxEpoch = 4
	// maxTransferSkew is how far apart the hits of a job and its ticket may have arrived, if they came
	// in different messages.
	maxTransferSkew = bucket.Instant(time.Second / time.Microsecond)
)

func jobRecordID(job bucket.JobID) ID {
	return ID{uint64(job), uint64(jobRecordWindow)<<hashBits | jobRecordHash}
}

func ticketID(job bucket.JobID, limit ID) ID {
	return ID{uint64(job), uint64(ticketWindow)<<hashBits | limit.Entry*0x9e3779b97f4a7c15>>(64-hashBits)}
}

// permitKey returns the key that all places of one limit share.
func permitKey(limit ID) uint64 {
	x := limit.Key ^ limit.Entry*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func permitID(job bucket.JobID, req *LimitRequest) ID {
	span := uint64(req.Limit.Window) + uint64(job)>>hashBits&1023
	return ID{permitKey(req.ID), span<<hashBits | uint64(job)&hashMask}
}

// auxActive reports whether a line is a note that still says something.
func (e *entry) auxActive(now bucket.Instant) bool { return now < e.fixedEnd() }

// auxWrittenAt returns when the note was written, for giving back hits that were spent at the same time.
// If the two may have travelled apart, the hits may lie a little earlier. Then older ones must go,
// because newer ones count for longer.
func (p *Partition) auxWrittenAt(e *entry) (at bucket.Instant, transferred bool) {
	if e.data[auxEpoch] == p.epoch+1 {
		return e.fixedStart(), false
	}
	return max(e.fixedStart()-maxTransferSkew, 0), true
}

// writeAux writes a note into the own history, in place of those that other histories have. Its room
// must be reserved. It returns the note, and whether it has used that room.
func (p *Partition) writeAux(now bucket.Instant, id ID, lasts bucket.Window, value uint64) (e *entry, added bool) {
	for _, gen := range p.others {
		if e := gen.find(id, fixedFamily); e != nil && e.auxActive(now) {
			p.dropEntry(now, gen, e)
		}
	}
	e = p.own.find(id, fixedFamily)
	if e == nil {
		e = p.insert(id, fixed)
		added = true
	}
	ends := now + lasts.Micros()
	e.clear(fixed)
	e.data[fixedHits], e.data[fixedBegan], e.data[fixedEnds], e.data[auxEpoch] = value, uint64(now), uint64(ends), p.epoch+1
	e.setExpiry(ends)
	p.recordChange(e)
	return e, added
}

// eachAux calls f with the note of this ID in every history that has one which counts. f may drop it.
func (gs *generationSet) eachAux(now bucket.Instant, id ID, f func(gen *generation, e *entry)) {
	for gen := range gs.generations {
		if e := gen.find(id, fixedFamily); e != nil && e.auxActive(now) {
			f(gen, e)
		}
	}
}

// auxEnd returns when the last of a note's copies ends that histories may have.
func (gs *generationSet) auxEnd(now bucket.Instant, e *entry) bucket.Instant {
	end := e.fixedEnd()
	if len(gs.others) > 0 {
		gs.eachAux(now, e.id, func(_ *generation, o *entry) { end = max(end, o.fixedEnd()) })
	}
	return end
}

// hasAux reports whether any history has the note.
func (gs *generationSet) hasAux(now bucket.Instant, id ID) (found bool) {
	gs.eachAux(now, id, func(*generation, *entry) { found = true })
	return found
}

// dropAux drops the note from all histories, and reports whether there was one.
func (p *Partition) dropAux(now bucket.Instant, id ID) (found bool) {
	p.eachAux(now, id, func(gen *generation, e *entry) {
		found = true
		p.dropEntry(now, gen, e)
	})
	return found
}

// jobState returns what the marks of a job say, of all histories. 0: the job is not known.
func (gs *generationSet) jobState(now bucket.Instant, job bucket.JobID) (value uint64) {
	gs.eachAux(now, jobRecordID(job), func(_ *generation, e *entry) { value |= e.data[fixedHits] })
	return value
}

// spends returns how many hits a want counts of a check that spends so many; Reserve may spend none
// yet.
func (req *LimitRequest) spends(hits uint64) uint64 {
	switch req.Limit.Unit {
	case bucket.Requests:
		return 1
	case bucket.Places, bucket.Values:
		return 0
	}
	return hits
}

// auxEntries returns how many notes a check leaves for one want.
func (req *LimitRequest) auxEntries(op bucket.Op) (n int) {
	if req.Limit.Unit == bucket.Values || (req.Limit.Unit == bucket.Places && op == bucket.Reserve) {
		n++
	}
	if req.hasTicket(op) {
		n++
	}
	return n
}

// hasTicket reports whether a check leaves a ticket for the want, because its settlement may refund it.
func (req *LimitRequest) hasTicket(op bucket.Op) bool {
	if op != bucket.Reserve || req.Limit.Unit == bucket.Places {
		return false
	}
	return req.Refundable == bucket.RefundableAll || (req.Refundable == bucket.RefundableHits && req.Limit.Unit == bucket.Hits)
}

// writeTicket notes what a job has reserved under a want. It reports whether it has used room.
func (p *Partition) writeTicket(now bucket.Instant, req *LimitRequest, job bucket.JobID, amount uint64) (added bool) {
	if amount > 0 {
		p.ensurePending().addReserved(now, req.ID, amount)
	}
	return p.writeJobAux(now, ticketID(job, req.ID), ticketWindow, amount)
}

// writeAuxEntries writes the notes of a check that was just allowed, into the room that is reserved for
// them.
func (p *Partition) writeAuxEntries(now bucket.Instant, reqs []LimitRequest, evs []evaluation, job Job, hits uint64, reserved int) {
	for i := range reqs {
		req, ev := &reqs[i], &evs[i]
		added := false
		switch {
		case !ev.fits || req.auxEntries(job.Op) == 0:
		case req.Limit.Unit == bucket.Places:
			added = p.writePermit(now, req, job.ID)
		case req.Limit.Unit == bucket.Values:
			// A value that counts already takes no room under the limit, so nothing is reserved.
			if req.hasTicket(job.Op) && !p.hasAux(now, permitID(bucket.JobID(req.Value), req)) && p.writeTicket(now, req, job.ID, 1) {
				reserved--
			}
			added = p.writeValue(now, req, ev, job.ID)
		case ev.amount == req.spends(hits): // else there was no room for the line of a shadow want
			added = p.writeTicket(now, req, job.ID, ev.amount)
		}
		if added {
			reserved--
		}
	}
	if job.ID == 0 {
		p.table.release(reserved)
		return
	}
	p.table.release(reserved - 1)
	p.writeJobRecord(now, job.ID, jobCounted)
}

// writeJobRecord marks a job. Room for one line must be reserved.
func (p *Partition) writeJobRecord(now bucket.Instant, job bucket.JobID, value uint64) {
	if !p.writeJobAux(now, jobRecordID(job), jobRecordWindow, value) {
		p.table.release(1)
	}
}

// maxJobEntries is how many lines a partition may have before new marks and tickets drop old ones.
// Each id that callers send leaves a mark for a minute, and perhaps a ticket for an hour. Without
// this limit, the ids of one busy key would push the lines of other keys out of its partition.
const maxJobEntries = MaxPartitionEntries / 2

// writeJobAux is note for marks and tickets.
func (p *Partition) writeJobAux(now bucket.Instant, id ID, lasts bucket.Window, value uint64) (added bool) {
	_, added = p.writeAux(now, id, lasts, value)
	if added && p.entryCount() > maxJobEntries {
		p.evictJobAux(now)
	}
	return added
}

// isJobAux reports whether the line is a mark or a ticket. The window does not say it alone, because
// a place or a value may have that of a ticket. But their aux is firstHit. Places of earlier
// releases lack that, and are known by denying.
func (e *entry) isJobAux() bool {
	return e.kind() == fixed && e.param() == 0 && !e.denying() && (e.id.Entry == jobRecordID(0).Entry || e.id.Window() == ticketWindow)
}

// evictJobAux looks at the next lines of the largest history. It drops one that has expired, or
// else the oldest mark or ticket. If most of the lines are of other kinds, it drops none: then it
// is not the jobs that fill the partition.
func (p *Partition) evictJobAux(now bucket.Instant) {
	in := &p.own
	for _, gen := range p.others {
		if gen.count > in.count {
			in = gen // after a claim the own history has only the youngest
		}
	}
	var oldest *entry
	ofJobs, others := 0, 0
	for range in.size() {
		if ofJobs+others == evictSample {
			break
		}
		p.evictCursor++
		if p.evictCursor >= in.size() {
			p.evictCursor = 0
		}
		switch e := in.at(p.evictCursor); {
		case e.empty():
		case p.expired(e, now):
			if !p.hasUnsentChange(e, now) {
				in.remove(p.evictCursor)
				p.release(1)
				return
			}
		case !e.isJobAux():
			others++
		default:
			ofJobs++
			if oldest == nil || e.fixedStart() < oldest.fixedStart() {
				oldest = e
			}
		}
	}
	if ofJobs <= others {
		return
	}
	if oldest.auxActive(now) {
		p.table.jobsEvicted.Add(1)
	}
	p.dropEntry(now, in, oldest)
}
