package transport

import "time"

// MaxWait is the largest valid wait_ms.
const MaxWait = 5 * time.Minute

// A Waiter lets a denied check keep its place in the queue of its key, which the key's holder has for
// the whole cluster. The Checker does not block. While Decision.Turn is bucket.Queued, the caller repeats
// the check after Decision.Retry, and at least every 250 ms. A peek keeps the place too, and is allowed
// when the turn has come.
//
// A Checker that ignores it leaves Decision.Turn at bucket.NoQueue.
type Waiter struct {
	// ID is the same in all checks of one wait. It is random, and not 0.
	ID uint64
	// Waited is the time since the request arrived. Waiters pass in order of arrival.
	Waited time.Duration
	// Left is how much longer it may wait. With 0, it leaves the queue.
	Left time.Duration
	// Except has bit i set if it does not wait for Limits[i].
	Except uint64
	// Wake may be nil. While the check has its place, the Checker sends on it when the turn may have come
	// earlier than Decision.Retry said, as when a slot is released. It never blocks, so the channel needs
	// a buffer. The caller then repeats the check at once.
	Wake chan<- struct{}
}
