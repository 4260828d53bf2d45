package client

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/msgpack"
)

// An Op is the operation that a check performs.
type Op = bucket.Op

const (
	// Spend spends the hits if all limits allow it. It is the default. With an ID it is idempotent.
	Spend Op = bucket.Ask
	// Charge spends the hits unconditionally, for costs that are known only afterwards. The key is
	// then denied until it is back within its limits.
	Charge = bucket.Charge
	// Reserve spends a job's estimated cost, or acquires a slot under a concurrency limit such as
	// "20 concurrent max=5m".
	Reserve = bucket.Reserve
	// Settle replaces the estimate with the job's actual cost and releases its slot. Hits may be 0
	// or AsReserved.
	Settle = bucket.Settle
	// Renew extends a concurrency slot by the limit's max duration.
	Renew = bucket.Renew

	// AsReserved, as the Hits of a Settle, means that the job cost what it reserved.
	AsReserved = bucket.AsReserved
)

// A jobOf is what a check says of its work on the wire.
type jobOf struct {
	op Op
	id string
	// numericID is an id that the client made, so that a check that is sent again counts once. 0: none.
	numericID  uint64
	fromCaller bool // auto came from the caller
	// value is what a limit on different values counts.
	value string
}

// isExplicit reports whether the caller has made the check one of a job, or of a value. Such checks
// neither use nor leave remembered denials.
func (j *jobOf) isExplicit() bool {
	return j.op != Spend || j.id != "" || j.fromCaller || j.value != ""
}

// isIdempotent reports whether the check may be sent again though a node may have decided it.
func (j *jobOf) isIdempotent() bool { return j.id != "" || j.numericID != 0 }

var opFields = map[Op]string{Charge: "\xa6charge\xc3", Reserve: "\xa7reserve\xc3", Settle: "\xa6settle\xc3", Renew: "\xa5renew\xc3"}

// append appends the value, the id and the operation to the check that begins at b[first].
func (j *jobOf) append(b []byte, first int) []byte {
	if j.value != "" {
		b = msgpack.AppendString(appendField(b, first, "\xa5value"), j.value)
	}
	if j.numericID != 0 {
		var id [8]byte
		binary.BigEndian.PutUint64(id[:], j.numericID)
		b = hex.AppendEncode(appendField(b, first, "\xa2id\xb0"), id[:])
	} else if j.id != "" {
		b = msgpack.AppendString(appendField(b, first, "\xa2id"), j.id)
	}
	if j.op != Spend {
		b = appendField(b, first, opFields[j.op])
	}
	return b
}

// nextID returns an id that no other check of any client has.
func (c *Client) nextID() uint64 {
	// The product runs through all numbers before it comes back, so the ids of one client differ.
	// Those of two clients are as far apart as random numbers.
	return max(c.firstID+c.ids.Add(1)*0x9e3779b97f4a7c15, 1)
}

// newID returns an id for a check whose caller gave none.
func (c *Client) newID() string { return strconv.FormatUint(c.nextID(), 16) }

// jobOf returns what a check says of its work.
func (c *Client) jobOf(check *Check, hits int64) jobOf {
	j := jobOf{op: check.Op, id: check.ID, value: check.Value}
	if j.id == "" && hits > 0 && (j.op == Charge || (j.op == Spend && c.cfg.Retry == RetryCounted)) {
		j.numericID = c.nextID()
	}
	return j
}

// jobOfCheck is jobOf for Client.Check. The API has no word for Undo. A settlement of 0 hits gives
// back what Reserve has spent, but the job stays known for a minute. What Once has spent stays
// spent.
func (c *Client) jobOfCheck(check *transport.Check) (jobOf, int64) {
	switch {
	case check.Op == bucket.Ask && check.Hits > 0 && c.cfg.Retry == RetryCounted:
		return jobOf{numericID: c.nextID()}, check.Hits
	case check.Op == bucket.Ask:
		return jobOf{}, check.Hits
	}
	j := jobOf{op: check.Op, numericID: uint64(check.Job), fromCaller: true}
	switch check.Op {
	case bucket.Once:
		j.op = Spend
	case bucket.Undo:
		j.op = Settle
		return j, 0
	}
	return j, check.Hits
}

// valueOf returns the text that stands for the check's value, if one of these limits counts it.
func valueOf(check *transport.Check, limits []transport.Limit) string {
	if check.Value == 0 || !slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Unit == bucket.Values }) {
		return ""
	}
	return strconv.FormatUint(uint64(check.Value), 16)
}

// validJob returns an error if the check's work is described wrongly.
func validJob(check *Check, limits []transport.Limit) error {
	if _, has := opFields[check.Op]; !has && check.Op != Spend {
		return errors.New("unsupported Op; use Spend, Charge, Reserve, Settle or Renew")
	}
	if check.ID != "" {
		if err := transport.ValidID(check.ID); err != nil {
			return err
		}
	}
	t := transport.Check{Limits: limits, Op: check.Op, Hits: check.Hits, Receipt: check.Receipt}
	if check.Value != "" {
		if err := transport.ValidValue(check.Value); err != nil {
			return err
		}
		t.Value = 1
	}
	if t.Hits == 0 && !check.Peek && (t.Op == Spend || t.Op == Charge || t.Op == Reserve) {
		t.Hits = 1
	}
	if check.ID != "" {
		t.Job = 1
		if t.Op == Spend {
			t.Op = bucket.Once
		}
	}
	return t.ValidJob()
}
