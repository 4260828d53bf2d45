package peer

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/private/protocol/peer/internal/frame"
)

func TestARefundKeepsItsJobAndWhereItCanItsReceipt(t *testing.T) {
	limit := bucket.Limit{Count: 10, Window: 60_000}
	check := &Check{Request: frame.Request{
		Limits: []table.LimitRequest{{ID: table.KeyHash{}.ID(limit.Window, 1), Limit: limit}},
		Hits:   -2, Receipt: 0xbeef, Job: table.Job{Op: bucket.Once, ID: 7}, ID: frame.CheckID{Batch: 3},
	}}
	for versions, want := range map[uint8]bucket.Receipt{WireVersions: 0xbeef, speaks(7, 13): 0} {
		var c Client
		c.SetWireVersions(versions)
		var e frame.Entry
		_, err := frame.ReadEntry(frame.AppendEntry(nil, &c.forVersion(check).Request, 1), &e, new([bucket.MaxWants]table.LimitRequest))
		if err != nil || e.Validate(1) != nil || e.Job != check.Job || e.Receipt != want {
			t.Errorf("a member with %s reads %+v and error %v, want the job and the receipt %x", WireVersionsText(versions), e, err, want)
		}
	}
}
