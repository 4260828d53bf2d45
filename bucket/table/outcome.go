package table

import "github.com/stint-limiter/stint/bucket"

// epochBits is how many bits of the epoch a receipt carries. They show that a receipt is from
// another epoch.
const epochBits = 12

func receipt(at bucket.Instant, epoch uint64) bucket.Receipt {
	return bucket.Receipt(uint64(at)<<epochBits | epoch&(1<<epochBits-1))
}

// instant returns the moment that the receipt names, or -1.
func receiptInstant(r bucket.Receipt, epoch uint64) bucket.Instant {
	if r == 0 || uint64(r)&(1<<epochBits-1) != epoch&(1<<epochBits-1) {
		return -1
	}
	return bucket.Instant(r >> epochBits)
}

// begin overwrites all but Each. It does so field by field: one assignment of the whole Outcome
// took a tenth of a check.
func resetOutcome(o *bucket.Outcome) {
	o.Allowed = true
	o.Never = false
	o.Full = false
	o.Repeat = false
	o.Settled = false
	o.LockedOut = false
	o.By = -1
	o.State = bucket.State{}
	o.Receipt, o.Shadowed = 0, 0
}

func setReplaced(o *bucket.Outcome, hits uint64) { o.Receipt = bucket.Receipt(hits + 1) }
