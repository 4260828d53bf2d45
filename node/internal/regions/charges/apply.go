package charges

import (
	"encoding/binary"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Node decides checks whose keys are hashed already, and whose jobs are in a series.
type Node interface {
	CheckHashed(r *transport.Request, keys []table.KeyHash)
	HashKey(key []byte) table.KeyHash
}

// A Result says what became of a block.
type Result struct {
	// Receipt is the count of the stream's receipt, or 0 if no holder has decided it.
	Receipt uint64 `json:"receipt"`
	// Undecided has the positions of the charges that no holder has decided.
	Undecided []int `json:"undecided,omitempty"`

	// These count the other charges, for the receiver's metrics.
	Applied  int `json:"-"`
	Repeated int `json:"-"`
	Expired  int `json:"-"`
	Full     int `json:"-"`
}

// lateAfter is the age from which the marks of a block may be gone. They last for a minute.
const lateAfter = 30 * time.Second

// receiptLimit is that of the receipts. They exceed it, and a counter that denies is never evicted.
var receiptLimit = []transport.Limit{{Limit: bucket.Limit{Count: 1, Window: bucket.MaxWindow, Algorithm: bucket.FirstHitWindow}}}

// Apply charges a block to the holders of its keys, unless that was done before.
func Apply(n Node, b *Block, now bucket.Instant, deadline time.Time) (result Result) {
	receiptKey := n.HashKey(binary.AppendUvarint([]byte("\xffreceipt"), b.Stream)) // no caller's key, which is UTF-8
	// Age omits the time in the network, and the clocks may differ. Either can tell that a block is late.
	if max(b.Age, now.Sub(b.Sealed)) > lateAfter {
		var peek batch
		peek.add(receiptKey, transport.Check{Limits: receiptLimit, Op: bucket.Charge})
		switch d := &peek.decide(n, deadline)[0]; {
		case d.Via == transport.ViaUnavailable:
			return allUndecided(b)
		case d.Current > b.Receipt:
			return Result{Receipt: d.Current, Repeated: len(b.Charges)}
		}
	}
	var all batch
	limits := make([]transport.Limit, len(b.Charges))
	for i := range b.Charges {
		switch c := &b.Charges[i]; {
		case c.isEmpty():
		case b.hasExpired(c, now):
			result.Expired++
		default:
			limits[i] = transport.Limit{Limit: c.Limit, Scope: c.Scope}
			all.addCharge(c, limits[i:i+1], b, i)
		}
	}
	job := table.JobInSeries(b.Stream, uint16(b.Sequence))
	all.add(receiptKey, transport.Check{Limits: receiptLimit, Op: bucket.Charge, Job: job, Hits: 1})
	decisions := all.decide(n, deadline)
	for k, position := range all.positions {
		result.count(position, &decisions[k])
	}
	result.Receipt = receiptOf(&decisions[len(decisions)-1])
	return result
}

func receiptOf(d *transport.Decision) uint64 {
	if d.Via == transport.ViaFull {
		return 1 // a full table keeps no receipt, and a retry would not help
	}
	return d.Current
}

// count adds a decision for the charge at a position.
func (r *Result) count(position int, d *transport.Decision) {
	switch {
	case d.Via == transport.ViaUnavailable:
		r.Undecided = append(r.Undecided, position)
	case d.Via == transport.ViaFull:
		r.Full++
	case d.Repeat:
		r.Repeated++
	default:
		r.Applied++
	}
}

func allUndecided(b *Block) (r Result) {
	for i := range b.Charges {
		r.Undecided = append(r.Undecided, i)
	}
	return r
}

// hasExpired reports whether a charge no longer counts. An aligned window ends by the receiver's
// clock, as its counter does. Other windows do not depend on the clocks' agreement.
func (b *Block) hasExpired(c *Charge, now bucket.Instant) bool {
	if c.Limit.Algorithm == bucket.FixedWindow {
		return c.Expires <= now
	}
	return c.Expires <= b.Sealed.Add(b.Age)
}

// ageOf returns how long ago the hits of a charge were spent, at least.
func (b *Block) ageOf(c *Charge) time.Duration {
	return b.Sealed.Add(b.Age).Sub(c.Expires - table.Lifetime(&c.Limit))
}

// Acknowledge applies the result of an attempt, and reports whether the block is done. If it is not,
// the block keeps only what must be retried.
func (b *Block) Acknowledge(r *Result) (isDone bool) {
	undecided := map[int]bool{}
	for _, position := range r.Undecided {
		undecided[position] = true
	}
	for i := range b.Charges {
		if c := &b.Charges[i]; !undecided[i] {
			c.cancel()
		}
	}
	if r.Receipt != 0 {
		b.Receipt = r.Receipt
		b.Sequence++ // also if some charges are retried, so that the receipt grows again
	}
	return r.Receipt != 0 && len(undecided) == 0
}

// Cancel empties the charges of some counters. The others keep their positions.
func (b *Block) Cancel(counters map[Counter]bool) {
	for i := range b.Charges {
		if c := &b.Charges[i]; counters[c.Counter] {
			c.cancel()
		}
	}
}

// CancelCompared empties the charges under the limits whose totals regions compare.
func (b *Block) CancelCompared() {
	for i := range b.Charges {
		if c := &b.Charges[i]; table.IsCompared(c.Limit.Window, c.Limit.Algorithm) {
			c.cancel()
		}
	}
}

// SetAge prepares a sender's block for an attempt.
func (b *Block) SetAge(now bucket.Instant) {
	b.Age = now.Sub(b.Sealed)
	for i := range b.Charges {
		b.Charges[i].Clears = b.Charges[i].Clears && b.Age < ClearLife
	}
}

// A batch is checks with the hashes of their keys.
type batch struct {
	checks []transport.Check
	keys   []table.KeyHash
	// positions has the position in the block of each check's charge. The receipt comes last, and has none.
	positions []int
}

func (b *batch) add(key table.KeyHash, c transport.Check) {
	c.OnSplit = transport.SplitFull // what has been admitted counts on any side of a network partition
	b.checks, b.keys = append(b.checks, c), append(b.keys, key)
}

// addCharge adds the checks of a charge.
func (b *batch) addCharge(c *Charge, limit []transport.Limit, of *Block, position int) {
	sender := of.Sender
	add := func(check transport.Check) {
		b.add(c.Key, check)
		b.positions = append(b.positions, position)
	}
	if c.isCorrection() {
		check := transport.Check{Limits: limit, Job: c.Serial.job(sender)}
		check.Op, limit[0].Limit = table.RefundCorrection(c.Limit, c.Correction)
		add(check)
		return
	}
	if c.Clears {
		limits := []transport.Limit{limit[0].WithAnyLockout()}
		add(transport.Check{Limits: limits, Op: table.LateReset(of.Age), Job: c.Serial.clearJob(sender), Hits: -transport.MaxHits})
	}
	check := transport.Check{Limits: limit, Op: table.LateInSeries(&c.Limit, of.ageOf(c)), Job: c.Serial.job(sender), Hits: c.Hits}
	if c.Hits < 0 {
		check.Op = bucket.Once
	}
	if c.Hits != 0 {
		add(check)
	}
}

func (b *batch) decide(n Node, deadline time.Time) []transport.Decision {
	decisions := make([]transport.Decision, len(b.checks))
	for from := 0; from < len(b.checks); from += transport.MaxChecks {
		to := min(from+transport.MaxChecks, len(b.checks))
		r := transport.Request{Checks: b.checks[from:to], Decisions: decisions[from:to:to], Deadline: deadline}
		n.CheckHashed(&r, b.keys[from:to])
		copy(decisions[from:], r.Decisions)
	}
	return decisions
}
