package native

import (
	"bytes"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/work"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// An automatic ID is one that a client has given a check by itself (see wire.AutoIDPrefix). The check is validated and
// answered like one without an ID.

func isAutomatic(id []byte) bool { return bytes.HasPrefix(id, []byte(wire.AutoIDPrefix)) }

// takeIDAttribute removes the automatic ID from the attributes, and returns it or 0.
func (c *call) takeIDAttribute() bucket.JobID {
	id := c.attrs[wire.AutoIDAttribute]
	if id == "" {
		return 0
	}
	delete(c.attrs, wire.AutoIDAttribute)
	return bucket.NewJobID([]byte(id))
}

// countOnce gives an automatic ID to those of an item's checks for which the budget has room. A resent check always
// gets it, because it cannot tell whether the first one has.
func (c *call) countOnce(checks []transport.Check, id bucket.JobID) {
	if id == 0 {
		return
	}
	for i := range checks {
		k := &checks[i]
		// A distinct value counts once anyway, and with an ID only the same job could refund it.
		mayCountTwice := k.Op == bucket.Ask && k.Hits > 0 && k.Value == 0
		if mayCountTwice && (c.isResent || c.door.AutoIDs.Take(k.Key, c.receivedAt)) {
			k.Op, k.Job, k.Refundable = bucket.Once, work.DeriveJob(id, i), table.ExpendableRecord
		}
	}
}
