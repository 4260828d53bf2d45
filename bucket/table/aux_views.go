package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// Every auxiliary entry has one value and two extra words, and each kind (aux_kinds.go) gives them its own meaning.
// Code reads them through the views in this file, which the compiler inlines. The kinds that encode a whole struct
// have their view beside their encoder: attemptIn, noteOf, valueCheckIn and layerIn.

// A jobRecord is the entry of a job that was counted or settled (job.go).
type jobRecord struct{ *entry }

// A jobState says what has happened to a job. 0 is an unknown job. Compare states with >=, because compaction adds up
// the values of several records.
type jobState uint64

const (
	jobCounted jobState = 1 // the job has spent something
	// jobExpendable is jobCounted in a record that may be dropped (evict_expendable.go). It lies above a jobTag.
	jobExpendable jobState = 1 << 13
	jobEnded      jobState = 1 << 16 // a settlement arrived and found nothing to settle
	jobSettled    jobState = 1 << 32 // the cost of the job is known
)

// A jobTag stands for the check that wrote a job record (DoCheck). 0 is none. It shares the value with the state, and
// the sum of eight tags stays below jobEnded.
type jobTag uint64

const (
	jobTagBits  = 12
	jobTagShift = 1
	jobTagMask  = (1<<jobTagBits - 1) << jobTagShift
)

func tagOf(id CheckID) jobTag { return jobTag(max(id.Hash>>(64-jobTagBits), 1) << jobTagShift) }

func (r jobRecord) state() jobState { return jobState(r.FixedValue()) }
func (r jobRecord) tag() jobTag     { return jobTag(r.FixedValue() & jobTagMask) }

// addTag tags a record that has no tag.
func (r jobRecord) addTag(tag jobTag) { r.SetFixedValue(r.FixedValue() | uint64(tag)) }

// A ticket is the entry with what a job has reserved under one limit (job_settle.go).
type ticket struct{ *entry }

// ticketVoid is the word with the flag of isVoid.
const ticketVoid = counter.Extra1

func (t ticket) reserved() uint64 { return t.FixedValue() }

// isVoid reports whether a reset has removed the ticket's hits.
func (t ticket) isVoid() bool { return t.Extra(ticketVoid) != 0 }
func (t ticket) setVoid()     { t.SetExtra(ticketVoid, 1) }

// windowLeft returns how much of its aligned window was left when the ticket was written. That tells
// the window from the next one on any node. It is 0 if unknown.
func (t ticket) windowLeft() bucket.Instant {
	return bucket.Instant(t.Extra(auxEpoch)>>auxEpochBits) * 1000
}

// setWindowLeft rounds up to the next millisecond. The ticket must be new.
func (t ticket) setWindowLeft(left bucket.Instant) {
	t.SetExtra(auxEpoch, t.Extra(auxEpoch)|(uint64(left)/1000+1)<<auxEpochBits)
}

// A permit is the entry of a concurrency slot (aux_permits.go).
type permit struct{ *entry }

// permitTenant is the word with the tenant that holds a permit. It is not exported.
const permitTenant = counter.Extra1

func (p permit) tenant() uint32      { return uint32(p.Extra(permitTenant)) }
func (p permit) setTenant(id uint32) { p.SetExtra(permitTenant, uint64(id)) }

// A distinctValue is the entry of one value under a limit on distinct values (values.go).
type distinctValue struct{ *entry }

// sources returns the sum of the sources of the value's checks.
func (v distinctValue) sources() uint64              { return v.FixedValue() }
func (v distinctValue) subtractSource(source uint64) { v.SetFixedValue(v.FixedValue() - source) }

// lastCheckedAt returns the time of the value's latest check, as the holder of that check saw it.
func (v distinctValue) lastCheckedAt() bucket.Instant {
	at, _ := v.Original()
	return at
}

// violationsIn reads a companionViolations (aux_lockouts.go).
func violationsIn(e *entry) (n uint64, latest bucket.Instant) { return e.FixedValue(), e.FixedStart() }

// exceededSizeIn reads a companionExceeded (aux_lockouts.go).
func exceededSizeIn(e *entry) uint64 { return e.FixedValue() }

// reachIn reads a companionReset (aux_resets.go).
func reachIn(e *entry) resetReach { return resetReach(e.FixedValue()) }

// refundedHitsIn reads a companionRefunded (region_ends.go).
func refundedHitsIn(e *entry) uint64 { return e.FixedValue() }

// markIn reads an auxMark (job_series.go).
func markIn(e *entry) mark { return mark(e.FixedValue()) }

// endIn reads an auxEnd (end_record.go).
func endIn(e *entry) end { return endOf(e.FixedValue()) }

// stepIn reads an auxStep (end_timeline.go).
func stepIn(e *entry) counter.TimedHits {
	return counter.TimedHits{At: e.FixedStart(), Count: e.FixedValue()}
}
