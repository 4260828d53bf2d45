package ticket

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/door"
)

func TestOnlyALastReportOfFewerBytesBreaksAnUpload(t *testing.T) {
	const declared = 5_000_000
	for _, want := range []struct{ received, hits int64 }{{100_000, 100_000}, {0, declared}, {declared, declared}, {declared + 1, declared}} {
		inCluster(t, func(c *cluster, d *Door) {
			r := get("/upload")
			r.Method, r.Size = "POST", declared
			v := c.begin(d, r)
			c.expectState(d, Report{Ticket: v.Ticket, Running: true, Received: 10}, Running)
			c.expectState(d, Report{Ticket: v.Ticket, Ending: "abandoned", Received: want.received}, Ended)
			c.expectRecords(fmt.Sprint("abandoned ", want.hits))
		})
	}
}

func TestAnUploadCanBreakAfterItsNodeHasStopped(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		second := c.start("n1", door.Config{})
		c.isClustered = true
		r := get("/upload")
		r.Method, r.Size = "POST", 4_000_000
		broken := c.begin(d, r)
		c.begin(d, r) // its end is never reported
		stopNow(d)
		delete(c.doors, "n0")
		c.expectState(second, Report{Ticket: broken.Ticket, Ending: "abandoned", Received: 100_000}, Ended)
		time.Sleep(2 * Lifetime)
		c.expectRecords("abandoned 100000", "abandoned 4000000", "lost")
	})
}

// Middleware cannot end an upload, so only what can be a gRPC call passes unmeasured.
func TestAChunkedBodyIsMeasuredWhateverItsType(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		r := get("/upload")
		r.Method, r.Size = "POST", -1
		r.Headers["content-type"], r.Headers["transfer-encoding"] = []string{"application/grpc"}, []string{"chunked"}
		if v := c.begin(d, r); v.SendBody == 0 {
			t.Errorf("the verdict is %+v, want that it asks for the body", v)
		}
	})
}
