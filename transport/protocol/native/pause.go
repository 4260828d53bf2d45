package native

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// A check with pause_ms pauses its key under all limits, and spends nothing:
//
//	{"key":"openai","pause_ms":5000}
//
// It may keep the limits and the hits of the check that it follows. They have no effect.

// addPause appends a check that has pause_ms.
func (c *call) addPause(has fieldSet, check *transport.Check) error {
	switch {
	case has&(hasAttributes|hasPolicy|hasRender) != 0:
		return errors.New("pause_ms requires a key, not attributes")
	case has&(hasJob|hasReceipt|hasTurn) != 0 || check.Hits < 0:
		return errors.New("pause_ms cannot be combined with id, charge, reserve, settle, renew, receipt, turn or a refund")
	case has&hasKey == 0:
		return errors.New("key is missing")
	}
	if err := transport.ValidKey(check.Key); err != nil {
		return err
	}
	if has&hasLimits != 0 {
		if _, err := c.door.limits.Limits(c.texts); err != nil {
			return err
		}
	}
	c.items = append(c.items, item{first: len(c.round.Checks), n: 1, pause: true})
	c.round.Checks = append(c.round.Checks, transport.NewPause(check.Key, check.Pause))
	c.hasPause = true
	return nil
}

// viewPause fills in the view of a pause. It returns true if no node could decide.
func (c *call) viewPause(it *item, v *view) bool {
	d, k := &c.round.Decisions[it.first], &c.round.Checks[it.first]
	v.allowed, v.via = d.Allowed, d.Via.String()
	v.pause, v.paused = true, d.Paused && !d.Allowed
	if v.paused {
		v.by, v.reset, v.retry = &k.Limits[0], milliseconds(d.Reset), milliseconds(d.Retry)
	} else {
		v.failure = whyNotPaused(k.Pause, d)
		v.allowed = d.Allowed && v.failure == "" // a Checker without pauses has allowed what it took for a peek
	}
	return d.Via == transport.ViaUnavailable
}

func whyNotPaused(wanted time.Duration, d *transport.Decision) string {
	switch {
	case wanted == 0:
		return ""
	case d.Via == transport.ViaUnavailable:
		return "the key may not be paused, because its holder did not respond"
	case d.Via == transport.ViaFull:
		return "the key is not paused, because its holder's memory is full: add a node, or give the holder more memory"
	}
	return "the key is not paused, because this server does not support pauses"
}
