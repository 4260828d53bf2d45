package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// A LimitRequest is one limit of a check, together with the counter that the check's hits are
// counted on.
type LimitRequest struct {
	// ID identifies the counter. Its window must be the limit's.
	ID    ID
	Limit bucket.Limit
	// Shadow limits are counted and reported, but never deny.
	Shadow bool
	// CountDenied also counts the attempts that this limit denies, on a separate counter.
	CountDenied bool
	// Lowered means that the limit is lower than its caller expects. Exceeding it is then not a
	// violation and starts no lockout.
	Lowered bool
	// Refundable says what the settlement of a reservation may refund.
	Refundable bucket.Refundable
	// Value is the hash of the value that a limit on Values counts. With 0, the check has no value
	// and only peeks.
	Value uint32
	// Renewer is set only on a concurrency limit.
	Renewer bucket.Renewer
	// Calendar is Limit.CalendarAt of the check's time.
	Calendar bucket.Calendar
	// Tenant is set if the limit is shared fairly. It requires Limit.CanBeFair.
	Tenant Tenant
	// Waiter is set on all limits of a check that may wait, or on none.
	Waiter Waiter
}

// validateRequests returns ErrBadLimits for what the caller should have rejected.
func validateRequests(reqs []LimitRequest) error {
	if len(reqs) == 0 || len(reqs) > bucket.MaxWants {
		return ErrBadLimits
	}
	for i := range reqs {
		req := &reqs[i]
		if req.ID.Key != reqs[0].ID.Key || req.ID.Window() != req.Limit.Window || !req.Limit.ValidWindow() {
			return ErrBadLimits
		}
	}
	return nil
}

// term returns how long a permit or a distinct value lasts after it was written.
func (req *LimitRequest) term() bucket.Window { return req.Renewer.Term(&req.Limit) }

// Bounds returns the start and the exclusive end of the aligned window that contains t.
func (req *LimitRequest) Bounds(t bucket.Instant) (start, end bucket.Instant) {
	return counter.Bounds(req.ID.Window(), req.Calendar, t)
}
