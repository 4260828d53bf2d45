package command

import (
	"cmp"
	"errors"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// A request is a ChangeRequest whose policy and rule are resolved.
type request adminapi.ChangeRequest

// resolve returns a request and its subject. Every command finds its caller here. unresolved says why the key
// matches nobody, or is ambiguous.
func (st *State) resolve(body adminapi.ChangeRequest) (o *request, s *subject, unresolved error) {
	resolved, unresolved := st.resolveSubject(body.Key)
	body.Policy, body.Rule = st.splitRule(body.Policy, body.Rule, resolved.programs)
	body.Rule = storeSpelling(body.Rule, resolved.programs)
	o = new(request(body))
	if unresolved == nil {
		unresolved = st.checkListed(o, &resolved)
	}
	if _, isUnlisted := errors.AsType[unlisted](unresolved); isUnlisted {
		return o, &resolved, unresolved
	}
	return o, &resolved, cmp.Or(resolved.chooseCandidate(o), unresolved)
}

// matchesRule reports whether the request applies to a rule. An empty policy or rule matches all.
func (o *request) matchesRule(policy, rule string) bool {
	if o.Policy == overrides.DirectPolicy {
		return policy == "" || policy == overrides.DirectPolicy
	}
	return (o.Policy == "" || o.Policy == policy) && (o.Rule == "" || o.Rule == rule)
}

// matchesLimit reports whether the request applies to a limit. Unlimited callers have none.
func (o *request) matchesLimit(l *transport.Limit) bool {
	isAsDirect := o.Policy == overrides.DirectPolicy && overrides.IsSharedByClient(l)
	return l.Count > 0 && (isAsDirect || o.matchesRule(l.Policy, l.Rule))
}

func (o *request) isForAllRules() bool { return o.Policy == "" && o.Rule == "" }

// selects is like matchesLimit, for a limit of a subject that may have come with a direct check.
func (o *request) selects(s *subject, l *transport.Limit) bool {
	if overrides.IsDirect(l) {
		return o.allowsDirect(s)
	}
	return o.matchesLimit(l)
}
