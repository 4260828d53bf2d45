package bucket

import "github.com/dchest/siphash"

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
	// limits on requests too. A refund with Once that carries RefundableAll is skipped. One is
	// sent beside such a settlement, for the clients that cannot pass RefundableAll on.
	RefundableAll
)

// A JobID is the hash of the ID that a caller gave its job. 0 means no job.
type JobID uint64

// NewJobID hashes a caller's job ID. The result is the same on every node.
func NewJobID(id []byte) JobID { return JobID(max(siphash.Hash(0x7374696e74, 3, id), 1)) }

// MaxHits is the highest cost of one check.
const MaxHits = 1<<32 - 1

// EndLockouts is the number of hits of an [Undo] that ends the lockouts under its limits and resets
// their violations. What is spent stays spent. Its job ID must be unused.
const EndLockouts = MaxHits
