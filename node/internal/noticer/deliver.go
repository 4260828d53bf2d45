package noticer

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/node/internal/notices"
	"github.com/stint-limiter/stint/node/internal/webhook"
	"github.com/stint-limiter/stint/transport/policy"
)

// checkSecrets warns of files that cannot be used, before the first notice needs them.
func (n *Noticer) checkSecrets(all []*policy.Policy) {
	for _, p := range all {
		for _, to := range p.Notify() {
			if to.SecretFile == "" {
				continue
			}
			if _, err := webhook.Secrets(to.SecretFile); err != nil {
				n.c.Log.Warn("notices of a policy cannot be signed, and are not sent", "policy", p.Name, "webhook", webhook.Host(to.URL), "error", err)
			}
		}
	}
}

// deliver sends a notice once.
func (n *Noticer) deliver(d notices.Delivery) {
	result, why := notices.Stranger, "no policy of this node has its webhook"
	busy := &webhook.BusyError{}
	if to := n.find(&d); to != nil {
		err := n.sender.Send(n.sending, to.URL, to.SecretFile, webhook.Message{ID: d.ID.String(), Body: d.Body()})
		switch {
		case err == nil:
			result = notices.Delivered
		case err == webhook.ErrGone:
			result, why = notices.Ended, err.Error()
		default:
			result, why = notices.Failed, err.Error()
			errors.As(err, &busy)
		}
	}
	n.mu.Lock()
	givenUp, changed := n.machine.Sent(time.Now(), &d, result, busy.For)
	n.mu.Unlock()
	log := n.c.Log.With("policy", d.Policy, "webhook", n.hostOf(&d))
	switch {
	case result == notices.Ended:
		log.Warn("a webhook answers 410 Gone: it gets no notices until the nodes read their policies again (SIGHUP)")
	case !changed || n.sending.Err() != nil:
	case result == notices.Failed:
		log.Warn("a webhook takes no notices: they are sent again until it does", "error", why)
	default:
		log.Info("a webhook takes notices again")
	}
	if givenUp {
		n.giveUp(&d, why)
	}
	n.stepSoon()
}

// find returns the webhook of a notice; nil: the policy has it no more, or not yet.
func (n *Noticer) find(d *notices.Delivery) *policy.Notification {
	for _, p := range n.c.Policies.All() {
		if p.Name != d.Policy {
			continue
		}
		for i, to := range p.Notify() {
			if notices.TargetOf(to.URL) == d.Target {
				return &p.Notify()[i]
			}
		}
	}
	return nil
}

// hostOf returns as much of a notice's webhook as may be shown.
func (n *Noticer) hostOf(d *notices.Delivery) string {
	if to := n.find(d); to != nil {
		return webhook.Host(to.URL)
	}
	return "?"
}

// giveUp writes down a notice that could not be delivered.
func (n *Noticer) giveUp(d *notices.Delivery, why string) {
	log := n.c.Log.With("policy", d.Policy, "webhook", n.hostOf(d), "why", why)
	if n.undelivered == nil {
		log.Error("a notice could not be delivered, and is lost: there is no --data", "key", d.Key, "at", d.Mark)
		return
	}
	if err := n.undelivered.Add(time.Now(), n.hostOf(d), why, webhook.Message{ID: d.ID.String(), Body: d.Body()}); err != nil {
		log.Error("a notice could not be delivered, and is lost", "key", d.Key, "at", d.Mark, "error", err)
		return
	}
	n.sayGivenUp.Do(func() { log.Warn("notices could not be delivered", "file", n.undelivered.Path()) })
}
