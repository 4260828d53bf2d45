package table

import "github.com/stint-limiter/stint/bucket"

// maxJobEntries is how many lines a partition may have before new marks and tickets drop old ones.
// Each id that callers send leaves a mark for a minute, and perhaps a ticket for an hour. Without
// this limit, the ids of one busy key would push the lines of other keys out of its partition.
const maxJobEntries = MaxPartitionEntries / 2

// writeJobAux is note for marks and tickets.
func (p *Partition) writeJobAux(now bucket.Instant, id ID, lasts bucket.Window, value uint64) (added bool) {
	_, added = p.writeAux(now, id, lasts, value)
	if added && p.lenLocked() > maxJobEntries {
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
