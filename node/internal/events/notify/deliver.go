package notify

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/events/webhook"
	"github.com/stint-limiter/stint/transport/policy"
)

// checkSecrets warns of unusable secret files before the first event needs them.
func (n *Notifier) checkSecrets(all []*policy.Policy) {
	for _, p := range all {
		for _, to := range p.Notify() {
			if to.SecretFile == "" {
				continue
			}
			if _, err := webhook.Secrets(p.SecretPath(to.SecretFile)); err != nil {
				n.c.Log.Warn("cannot sign webhook events", "policy", p.Name, "webhook", webhook.Host(to.URL), "error", err,
					"hint", "the policy's events are not sent until its secret_file is fixed")
			}
		}
	}
}

// deliver makes one attempt to send an event.
func (n *Notifier) deliver(d eventqueue.Delivery) {
	result, why := eventqueue.UnknownWebhook, "no policy on this node has this webhook"
	busy := &webhook.BusyError{}
	if to := n.find(&d); to != nil {
		err := n.sender.Send(n.sending, to.URL, to.SecretFile, webhook.Message{ID: d.ID.String(), Body: d.Body()})
		switch {
		case err == nil:
			result = eventqueue.Delivered
		case err == webhook.ErrGone:
			result, why = eventqueue.Gone, err.Error()
		default:
			result, why = eventqueue.Failed, err.Error()
			errors.As(err, &busy)
		}
	}
	n.mu.Lock()
	givenUp, changed := n.machine.Sent(time.Now(), &d, result, busy.For)
	n.mu.Unlock()
	log := n.c.Log.With("policy", d.Policy, "webhook", n.hostOf(&d))
	switch {
	case result == eventqueue.Gone:
		log.Warn("webhook disabled after 410 Gone", "hint", "reload the policies (SIGHUP) to enable it again")
	case !changed || n.sending.Err() != nil:
	case result == eventqueue.Failed:
		log.Warn("webhook delivery failing", "error", why, "hint", "events are retried")
	default:
		log.Info("webhook delivery recovered")
	}
	if givenUp {
		n.giveUp(&d, why)
	}
	n.stepSoon()
}

// find returns the webhook of an event with the path of its secret, or nil if no active policy has it.
func (n *Notifier) find(d *eventqueue.Delivery) *policy.Notification {
	for _, p := range n.c.Policies.All() {
		if p.Name != d.Policy {
			continue
		}
		for _, to := range p.Notify() {
			if eventqueue.TargetOf(to.URL) == d.Target {
				to.SecretFile = p.SecretPath(to.SecretFile)
				return &to
			}
		}
	}
	return nil
}

// hostOf returns the part of an event's webhook URL that is safe to log.
func (n *Notifier) hostOf(d *eventqueue.Delivery) string {
	if to := n.find(d); to != nil {
		return webhook.Host(to.URL)
	}
	return "?"
}

// giveUp appends an undeliverable event to the dead-letter file, or logs it if there is none.
func (n *Notifier) giveUp(d *eventqueue.Delivery, why string) {
	log := n.c.Log.With("policy", d.Policy, "webhook", n.hostOf(d), "why", why)
	if n.undelivered == nil {
		log.Error("webhook event dropped", "key", d.Key, "at", d.Trigger,
			"hint", "set --data to a directory to keep undelivered events")
		return
	}
	if err := n.undelivered.Add(time.Now(), n.hostOf(d), why, webhook.Message{ID: d.ID.String(), Body: d.Body()}); err != nil {
		log.Error("webhook event dropped", "key", d.Key, "at", d.Trigger, "error", err)
		return
	}
	n.undeliveredLog.Do(func() { log.Warn("undelivered webhook events written to file", "file", n.undelivered.Path()) })
}
