package peer

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

func TestRefundableOnTheWire(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	var limits [bucket.MaxWants]table.LimitRequest
	var e Entry
	for _, refundable := range []bucket.Refundable{bucket.RefundableNothing, bucket.RefundableAll, bucket.RefundableHits} {
		w := perMinute(3, 10)
		w.Refundable = refundable
		check := fill(c, 0, 3, 1, w)
		if _, err := frame.ReadEntry(frame.AppendEntry(nil, &check.Request, 1), &e, &limits); err != nil || e.Limits[0] != w {
			t.Errorf("ReadEntry returned %+v and error %v, want %+v", e.Limits, err, w)
		}
		older := frame.AppendEntry(nil, &withoutRefundable(check).Request, 1)
		if flags := older[len(older)-1]; flags != 0 {
			t.Errorf("a member of version 7 gets the flags %#x for Refundable %d, want none", flags, refundable)
		}
	}
	if knowsRefundable(speaks(6, 7)) || !knowsRefundable(WireVersions) {
		t.Error("knowsRefundable must be true from version 8 on, and only then")
	}
}
