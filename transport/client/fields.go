package client

import (
	"errors"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// A node of an earlier release rejects a check with a field that it does not know, and spends nothing. The
// client then omits that field for a while, where the check still works without it.

// A newField is such a field of a check.
type newField int

const (
	noField newField = iota
	tenantField
	headroomField
	turnField
	listenerField
	recordField
	newFields
)

var newFieldNames = [newFields]string{
	tenantField: "tenant", headroomField: "headroom", turnField: "turn", listenerField: "listener", recordField: "record",
}

// fieldRetry is how long checks go without a field after a node has rejected it.
const fieldRetry = time.Minute

// isKnown reports whether no node has rejected the field lately.
func (c *Client) isKnown(f newField) bool { return c.now() >= c.unknownUntil[f].Load() }

// learnUnknownField returns the field for which a node has rejected a check, or noField.
func (c *Client) learnUnknownField(err error) newField {
	if !errors.Is(err, ErrInvalid) {
		return noField
	}
	for f := tenantField; f < newFields; f++ {
		if strings.Contains(err.Error(), `unknown field "`+newFieldNames[f]+`"`) {
			c.unknownUntil[f].Store(c.now() + int64(fieldRetry))
			return f
		}
	}
	return noField
}

// resendWithoutField decides the checks of a call again if a node has rejected it for a new field, and
// reports whether it did.
func (c *Client) resendWithoutField(r *transport.Request, k *call, err error, isUnrecorded bool) bool {
	if c.learnUnknownField(err) == noField {
		return false
	}
	from, to := k.items[0].index, k.items[len(k.items)-1].index+1
	again := transport.Request{Checks: r.Checks[from:to], Deadline: r.Deadline, Unrecorded: isUnrecorded}
	c.checkAtNodes(&again)
	copy(r.Decisions[from:to], again.Decisions)
	return true
}
