package dryrun

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/protocol/frames"
)

// This file implements dry runs of the messages on a stream. The request that opens it is not counted.

// openStream makes the trial decide messages of this size, on the stream of each request it gets.
func (t *Trial) openStream(size int64) {
	t.stream = &policy.MessageStream{OpenedAt: t.Node.Now, Claims: map[string][]byte{}, Size: size}
}

// sendMessage is send for the next message of a stream, and returns when that has its verdict. The proxy
// decides a message only once the previous one has passed, so its delay begins at readAt.
func (t *Trial) sendMessage(r *request.Request, sentAt bucket.Instant) (c *admission.Call, readAt bucket.Instant, err error) {
	t.simulation().AdvanceTo(sentAt)
	readAt = t.Node.Now
	t.stream.Behind = readAt.Sub(max(sentAt, t.reopenedAt))
	err = t.send(r, nil, func(decided *admission.Call, _ time.Duration) { c = decided })
	t.simulation().Finish()
	if c != nil && !c.Allowed {
		t.reopenedAt = t.Node.Now
	}
	return c, readAt, err
}

// tryMessages is Try for TryOptions.Messages. It writes what happens to the first message that waits
// and to the first that is denied.
func (t *Trial) tryMessages(r *request.Request, o *TryOptions, w io.Writer) error {
	t.openStream(o.MessageSize)
	start := t.Node.Now
	sent, allowed, delayed := 0, 0, 0
	// Without o.N, the run ends with the first message that waits or is denied.
	for sent < cmp.Or(o.N, MaxTry) && (o.N > 0 || (allowed == sent && delayed == 0)) {
		c, readAt, err := t.sendMessage(r, start.Add(time.Duration(sent)*o.Every))
		sent++
		if err != nil {
			return err
		}
		if c.Unmatched {
			_, err = fmt.Fprintln(w, "# no rule counts the messages of this stream: they are not limited")
			return err
		}
		heading := fmt.Sprintf("# message %d, after %v", sent, readAt.Sub(start).Round(time.Millisecond))
		if c.Allowed {
			allowed++
		}
		switch waited := t.Node.Now.Sub(readAt); {
		case !c.Allowed && sent-allowed == 1:
			_, answer := c.PlanOf(0)
			cause := causeOfDenial(answer)
			if c.IsBeyondBacklog() {
				cause += ", because the stream's backlog is too long for it to wait"
			}
			fmt.Fprintf(w, "%s: the first denied%s\n%s\n", heading, cause, streamEnd(answer))
		case c.Allowed && waited > 0:
			delayed++
			if delayed == 1 {
				fmt.Fprintf(w, "%s: the first that waits, for %v\n", heading, waited.Round(time.Millisecond))
			}
		}
		c.Release()
	}
	denied := sent - allowed
	if denied > 1 {
		fmt.Fprintln(w, "# a denial ends the stream, so each further message comes on a new one")
	}
	_, err := fmt.Fprintf(w, "# %d messages of %d bytes sent in %v: %d allowed, %d of them after waiting; %d denied\n",
		sent, o.MessageSize, t.Node.Now.Sub(start).Round(time.Millisecond), allowed, delayed, denied)
	return err
}

// causeOfDenial returns the end of a heading, which names the cause of a denial.
func causeOfDenial(a *response.Answer) string {
	if a.By == nil {
		return ", because " + failsClosedText
	}
	return ", by " + a.Rule + " " + a.By.Text
}

// streamEnd describes how the proxy ends the stream of a denied message.
func streamEnd(a *response.Answer) string {
	end, status := frames.CloseFor(a.Decision, a.By), "RESOURCE_EXHAUSTED"
	if end.Code == frames.TryAgainLater {
		status = "UNAVAILABLE"
	}
	return fmt.Sprintf("WebSocket: close code %d, reason %s\ngRPC:      status %s\n", end.Code, end.Reason, status)
}

// explainMessages puts the reasons of the rules with `per: message` into ofRule. It returns the checks
// of one message as a text, which is empty if there are none.
func (t *Trial) explainMessages(r *request.Request, size int64, ofRule []string) string {
	plan, reasons := t.planOfMessage(r, size)
	for _, rule := range t.policy.RequestRules() {
		if rule.Per == spec.PerMessage {
			ofRule[rule.Index] = strings.Replace(reasons.OfRule[rule.Index], "; counted by ", "; each message is counted by ", 1)
		}
	}
	if len(plan.Checks) == 0 {
		return ""
	}
	return fmt.Sprintf("\nif the request opens a WebSocket or a gRPC stream through stint proxy, a message of %d bytes has:\n%s", size, checksText(plan))
}

// planOfMessage returns the plan of one message on the stream that a request opens, with its reasons.
func (t *Trial) planOfMessage(r *request.Request, size int64) (*policy.Plan, *policy.Reasons) {
	plan := new(policy.Plan)
	reasons := plan.RecordReasons(t.policy)
	stream := &policy.MessageStream{OpenedAt: t.Node.Now, Claims: map[string][]byte{}, Size: size}
	_ = t.policy.PlanMessage(r, stream, t.Node.Now, plan) // the reasons name the rules that were left out
	reasons.Complete(plan)
	return plan, reasons
}
