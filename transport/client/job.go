package client

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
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

// A jobOf holds the job-related fields of a check on the wire.
type jobOf struct {
	op Op
	id string
	// numericID is used instead of id if it is not 0. It makes a retried check count once.
	numericID  uint64
	fromCaller bool // numericID came from the caller and was not generated
	// value is what a distinct limit counts.
	value string
	// tenant makes the limits fair, and may be nil.
	tenant *transport.Tenant
	// waiter lets the check keep a place in the queue, and may be nil.
	waiter *turn
	// isUnrecorded keeps the check out of the node's records.
	isUnrecorded bool
}

// isExplicit reports whether the caller set an operation, an ID, a value, a tenant or a waiter. Such checks
// bypass the denial cache.
func (j *jobOf) isExplicit() bool {
	return j.op != Spend || j.id != "" || j.fromCaller || j.value != "" || j.tenant != nil || j.waiter != nil
}

// isIdempotent reports whether the check is safe to resend after a node may have decided it.
func (j *jobOf) isIdempotent() bool { return j.id != "" || j.numericID != 0 }

var opFields = map[Op]string{Charge: "\xa6charge\xc3", Reserve: "\xa7reserve\xc3", Settle: "\xa6settle\xc3", Renew: "\xa5renew\xc3"}

// append appends the tenant, the turn, the value, the id and the operation to the check that begins at b[first].
func (j *jobOf) append(b []byte, first int) []byte {
	if t := j.tenant; t != nil {
		b = msgpack.AppendString(appendField(b, first, "\xa6tenant"), string(t.Name))
		b = binary.BigEndian.AppendUint16(appendField(b, first, "\xa6weight\xcd"), min(max(t.Weight, 1), bucket.MaxWeight))
		if t.Headroom != 0 {
			b = msgpack.AppendString(appendField(b, first, "\xa8headroom"), t.Headroom.String())
		}
	}
	b = appendTurn(b, first, j.waiter)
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
	if j.isUnrecorded {
		b = appendField(b, first, "\xa6record\xc2")
	}
	if j.op != Spend {
		b = appendField(b, first, opFields[j.op])
	}
	return b
}

// nextID returns a random ID. Processes that are restored from one snapshot draw the same numbers, so it also has the
// clock's nanoseconds.
func nextID() uint64 { return max(rand.Uint64()^uint64(time.Now().UnixNano()), 1) }

// newID returns nextID as a string.
func newID() string { return strconv.FormatUint(nextID(), 16) }

// jobOf returns the job fields of a check, and generates an ID where retries need one.
func (c *Client) jobOf(check *Check, hits int64) jobOf {
	j := jobOf{op: check.Op, id: check.ID, value: check.Value, tenant: check.tenant()}
	if j.id == "" && hits > 0 && (j.op == Charge || (j.op == Spend && c.cfg.Retry == RetryCounted)) {
		j.numericID = nextID()
	}
	return j
}

// jobOfCheck is jobOf for Client.Check. It also returns the hits to send.
//
// The API has no Undo, so Undo becomes a settlement of 0 hits. That refunds a Reserve, but the
// job's ID stays known for a minute, and hits spent by Once are not refunded.
func (c *Client) jobOfCheck(check *transport.Check, isUnrecorded bool) (job jobOf, hits int64) {
	job, hits = c.operationOf(check)
	job.isUnrecorded = isUnrecorded && (hits != 0 || job.op != Spend) // a peek is never recorded
	return job, hits
}

func (c *Client) operationOf(check *transport.Check) (jobOf, int64) {
	switch {
	case check.Op == bucket.Ask && check.Hits > 0 && c.cfg.Retry == RetryCounted:
		return jobOf{numericID: nextID()}, check.Hits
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

// valueOf returns the check's value as text if one of limits is a distinct limit, or else "".
func valueOf(check *transport.Check, limits []transport.Limit) string {
	if check.Value == 0 || !slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Unit == bucket.Values }) {
		return ""
	}
	return strconv.FormatUint(uint64(check.Value), 16)
}

// validJob validates the operation, ID and value of a check.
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
	if err := validTenant(check); err != nil {
		return err
	}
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
