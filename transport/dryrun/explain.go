package dryrun

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file explains a request: it prints the reasons that its plan has recorded (policy.Reasons), the
// checks and the response. Secrets are shown as hashes.

// Explain writes whether and why each rule matches the sample request, followed by the resulting
// checks and the response to the first such request.
func Explain(p *policy.Policy, o TryOptions, w io.Writer) error {
	t, r, err := o.trial(p)
	if err != nil {
		return err
	}
	t.explainToken(r, "", w)
	if p.ShowsQuota(r) {
		fmt.Fprint(w, "no rule counts this request: it is for the quota_page, which stint proxy and the middleware serve directly\n")
		return t.showQuota(r, w)
	}
	plan := &t.Plan
	reasons := plan.RecordReasons(p)
	planErr := t.Begin(r)
	if exemption := reasons.Exemption; exemption != "" {
		fmt.Fprintf(w, "no rule counts this request: it is %s\n", exemption)
		return t.explainResponse(r, w)
	}
	ofMessages := t.explainMessages(r, o.MessageSize, reasons.OfRule)
	wide := 0
	for _, rule := range p.Rules() {
		wide = max(wide, len(rule.Name))
	}
	for i, rule := range p.Rules() {
		fmt.Fprintf(w, "%-*s  %s\n", wide, rule.Name, reasons.OfRule[i])
	}
	if planErr != nil {
		return planErr
	}
	if t.call.Problem != nil {
		fmt.Fprintf(w, "\n%s\n\nresponse:\n%s", failsClosedText, describe.Response(&t.Answer))
		return nil
	}
	fmt.Fprint(w, "\n", checksText(plan))
	for _, rule := range plan.SettledRules() {
		fmt.Fprintf(w, "rule %s at /v1/auth and /v1/check, which do not see the response: %s\n", rule.Name, rule.WithoutResponses())
	}
	fmt.Fprint(w, ofMessages)
	return t.explainResponse(r, w)
}

func checksText(plan *policy.Plan) string {
	var s strings.Builder
	for i, c := range plan.Checks {
		if plan.IsForAsset(i) {
			continue
		}
		fmt.Fprintf(&s, "key %s", c.Key)
		if c.Tenant != nil {
			fmt.Fprintf(&s, ", as %s with weight %d", c.Tenant.Name, c.Tenant.Weight)
		}
		if hits := plan.Estimate(i); hits != 1 {
			fmt.Fprintf(&s, ", %d hits", hits)
		}
		switch {
		case c.Op == bucket.Reserve && c.Hits == 0:
			s.WriteString(", counted after the response")
		case c.Op == bucket.Reserve:
			s.WriteString(", reserved until the response arrives")
		}
		for _, l := range c.Limits {
			fmt.Fprintf(&s, "\n  %s  %s", l.Text, l.Rule)
			if l.Shadow {
				s.WriteString(", shadow mode: never denies")
			}
		}
		s.WriteByte('\n')
	}
	if s.Len() == 0 {
		return "no rule counts this request: it is not limited\n"
	}
	return s.String()
}

// explainResponse writes the response. It also shows how stint proxy counts the request, if that
// differs because the peer is not a trusted proxy.
func (t *Trial) explainResponse(r *request.Request, w io.Writer) error {
	edge, atEdge := policy.Plan{Job: t.Plan.Job}, *r
	atEdge.Edge = true
	differs := t.policy.Plan(&atEdge, t.Node.Now, &edge) == nil && checksText(&edge) != checksText(&t.Plan)
	_, err := fmt.Fprintf(w, "\nresponse to the first such request:\n%s", describe.Response(&t.Answer))
	if differs {
		fmt.Fprintf(w, "\nstint proxy lets headers raise limits only if a trusted proxy sends them, and %s is not one. "+
			"Add your gateway to client_ip.trusted_proxies. Otherwise stint proxy counts the request as follows:\n%s",
			r.Peer, checksText(&edge))
	}
	return err
}

// Keys writes the keys under which the sample request is counted, followed by each attribute in the
// syntax of an override. Secrets are shown as hashes.
func Keys(p *policy.Policy, o TryOptions, w io.Writer) error {
	t, r, err := o.trial(p)
	if err != nil {
		return err
	}
	if err := t.Begin(r); err != nil {
		return err
	}
	t.explainToken(r, "# ", w)
	plan := &t.Plan
	for _, c := range plan.Checks {
		fmt.Fprintf(w, "%s\n", c.Key)
	}
	ofMessage, _ := t.planOfMessage(r, 0)
	ofMessages := ofMessage.Checks
	for i, c := range ofMessages {
		if !policy.HasKey(plan.Checks, c.Key) && !policy.HasKey(ofMessages[:i], c.Key) {
			fmt.Fprintf(w, "%s\n", c.Key)
		}
	}
	if len(plan.Checks)+len(ofMessages) == 0 {
		fmt.Fprintln(w, "# no rule counts this request")
	}
	plan.Lookup().Begin(p.Identity(), r)
	for i, a := range p.Identity().Attributes {
		if text, _, ok := plan.Lookup().Value(i, nil); ok && !a.DependsOnPath && !a.Computed {
			fmt.Fprintf(w, "# - key: { %s: %q }\n", a.Name, text)
		}
	}
	return nil
}

func (t *Trial) showQuota(r *request.Request, w io.Writer) error {
	page := t.policy.ReadQuota(t.Node, r, t.Node.Now, time.Time{})
	_, err := fmt.Fprintf(w, "HTTP/1.1 200 OK\nContent-Type: application/json\n\n%s", page)
	return err
}
