package eventqueue

import (
	"maps"
	"math"
	"time"
)

// A Result says how a delivery ended.
type Result uint8

const (
	Delivered      Result = iota
	Failed                // to be tried again
	Gone                  // the webhook wants no more notices
	UnknownWebhook        // no policy of this node has the webhook
)

// Sent takes in how a delivery ended. pause is how long the webhook wants to be left alone; 0: it
// did not say. Sent reports whether the notice is given up, and whether the webhook has begun to
// fail, or takes notices again.
func (m *Machine) Sent(now time.Time, d *Delivery, r Result, pause time.Duration) (givenUp, changed bool) {
	t := m.targets[d.Target]
	t.sending--
	switch r {
	case Delivered:
		m.Count(d.Policy, "sent", 1)
		changed = t.failures > 0
		t.failures, t.next = 0, time.Time{}
	case Gone:
		m.finish(now, goneID(d.Target), forever)
		for _, o := range m.ranking.members {
			m.announceDone(o, goneID(d.Target))
		}
	case Failed:
		m.Count(d.Policy, "failed", 1)
		changed = t.failures == 0
		if !now.Before(t.next) { // others that began at the same time do not count
			t.failures++
			t.next = now.Add(m.backoff(t.failures))
		}
		if asked := now.Add(min(pause, giveUpAfter)); asked.After(t.next) {
			t.next = asked
		}
	}
	w := m.waiting[d.ID]
	if w != nil {
		w.sending = false
		w.tries++
	}
	switch {
	case r == Delivered:
		m.end(now, d)
		return false, changed
	case r == Gone, r == UnknownWebhook && w != nil && w.tries >= maxUnknownWebhookTries:
		m.giveUp(now, d)
		return true, changed
	case w == nil: // another member has delivered it
	case r == UnknownWebhook:
		w.next = now.Add(unknownWebhookPause)
	default:
		w.next = now.Add(m.backoff(w.tries))
	}
	return false, changed
}

// goneID returns the ID of a notice that no webhook gets. When it is done, the webhook wants no more
// notices. So the members tell each other that a webhook has ended as they tell what was delivered.
func goneID(target string) ID { return (&Event{Target: target}).ID() }

// forever is until when a webhook has ended, unless Reopen is called.
const forever = math.MaxInt64

// Reopen has webhooks that have ended get notices again.
func (m *Machine) Reopen() {
	maps.DeleteFunc(m.done, func(_ ID, d done) bool { return d.until == forever })
}

// end finishes a notice, and tells the member that is to know.
func (m *Machine) end(now time.Time, d *Delivery) {
	m.finish(now, d.ID, d.Until)
	p := m.ranking.of(d.ID.Subject)
	m.announceDone(p.first, d.ID)
	m.announceDone(p.second, d.ID)
}

func (m *Machine) giveUp(now time.Time, d *Delivery) {
	m.Count(d.Policy, "undelivered", 1)
	m.end(now, d)
}

// Peeked takes in how much of its limit a key has used, and whether it has room again.
func (m *Machine) Peeked(now time.Time, d *Delivery, used uint32, hasRecovered bool) {
	w := m.waiting[d.ID]
	if w == nil {
		return
	}
	w.peeking = false
	if hasRecovered {
		w.next, w.Used, w.RecoveredAt = now, used, now.UnixMilli()
		return
	}
	w.next = now.Add(w.pause)
	w.pause = min(w.pause*3/2, maxPeekInterval)
}
