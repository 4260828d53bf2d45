package peer

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

func TestVersion8OnTheWire(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	var limits [bucket.MaxWants]table.LimitRequest
	var e Entry
	for _, refundable := range []bucket.Refundable{bucket.RefundableNothing, bucket.RefundableAll, bucket.RefundableHits} {
		w := perMinute(3, 10)
		w.Refundable = refundable
		w.Tenant = table.Tenant{ID: 7, Weight: 2}
		check := fill(c, 0, 3, 1, w)
		if _, err := frame.ReadEntry(frame.AppendEntry(nil, &check.Request, 1), &e, &limits); err != nil || e.Limits[0] != w {
			t.Errorf("ReadEntry returned %+v and error %v, want %+v", e.Limits, err, w)
		}
		older := frame.AppendEntry(nil, &forVersion7(check).Request, 1)
		if flags := older[len(older)-1]; flags != 0 {
			t.Errorf("a member of version 7 gets the flags %#x for Refundable %d, want none", flags, refundable)
		}
	}
	if knowsVersion8(speaks(6, 7)) || !knowsVersion8(WireVersions) {
		t.Error("knowsVersion8 must be true from version 8 on, and only then")
	}
}
