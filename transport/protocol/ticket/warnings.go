package ticket

import (
	"fmt"
	"strings"
	"time"
	"weak"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// warnings names what has no effect on a request from middleware, and logs each of them once.
func (d *Door) warnings(r *Request, request *request.Request, policies []*policy.Policy) (all []string) {
	if _, hasIP := r.Attributes["ip"]; r.Peer == "" && !hasIP && !trustsLoopback(policies) {
		all = append(all, "requests have no client address, as on a Unix socket, so rules that count by ip skip them: "+
			"list 127.0.0.1 in the policy's client_ip.trusted_proxies, or supply ip as an attribute")
	}
	for _, p := range policies {
		if text := p.CallbackWarning(request); text != "" {
			p.NoteCallbackWarning(text, time.Now())
			all = append(all, text)
		}
		all = append(all, d.warningsOf(p)...)
	}
	for _, text := range all {
		if _, isRepeat := d.warned.LoadOrStore(text, true); !isRepeat {
			d.gate.Log.Warn("middleware cannot apply a part of a policy", "reason", text)
		}
	}
	return all
}

// policyWarnings are those that all requests under a policy get. They are kept, because finding them visits every rule.
type policyWarnings struct {
	policy weak.Pointer[policy.Policy] // a policy that was removed may have large tables
	texts  []string
}

func (d *Door) warningsOf(p *policy.Policy) (all []string) {
	if known, ok := d.policyWarnings.Load(p.Name); ok && known.(*policyWarnings).policy.Value() == p {
		return known.(*policyWarnings).texts
	}
	if p.ReadsCertificate() {
		all = append(all, fmt.Sprintf("policy %s reads client certificates, which middleware does not send: supply those attributes by name", p.Name))
	}
	if rules := inspect.MessageRules(p); len(rules) > 0 {
		all = append(all, fmt.Sprintf("policy %s has rules that count messages, which only stint proxy applies: %s", p.Name, strings.Join(rules, ", ")))
	}
	d.policyWarnings.Store(p.Name, &policyWarnings{weak.Make(p), all})
	return all
}
