package ticket

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// Middleware does not know a request's keys. So it remembers a holder under a fingerprint of the caller: a hash of
// the parts of a request that keys are made from, or else of the client's address. The fingerprint only selects a
// node. If two callers share one, that costs forwards.

// holderOf returns the hint for a decided request, or nil if it had no check.
func (d *Door) holderOf(r *admission.Round) *string {
	if len(r.Checks) == 0 || len(r.Decisions) < len(r.Checks) {
		return nil
	}
	i := max(slices.IndexFunc(r.Checks, isForOneCaller), 0)
	return new(d.hints.After(&r.Checks[i], &r.Decisions[i], time.Now()))
}

func isForOneCaller(c transport.Check) bool { return string(c.Key[c.Caller:]) != callers.Everyone }

func holdersOf(verdicts []Verdict) []*string {
	all := make([]*string, len(verdicts))
	for i := range verdicts {
		all[i] = verdicts[i].holder
	}
	return all
}

// peek serves middleware that waits for a holder. Only a forward shows the cluster that a holder hangs, and a failover
// that began with the retry would end too late. Each partition fails over by itself, so it takes the caller's own keys.
func (d *Door) peek(policies []*policy.Policy, r *request.Request, timeout time.Duration) Verdict {
	peeks := transport.Request{Deadline: time.Now().Add(timeout)}
	for _, p := range policies {
		plan := policy.Plan{Job: 1}              // middleware sees the response
		_ = p.Plan(r, d.gate.Clock.Now(), &plan) // the checks that fit are enough
		peeks.Checks = transport.AppendPeeks(peeks.Checks, plan.Checks)
	}
	if len(peeks.Checks) > 0 {
		d.gate.Checker.Check(&peeks)
	}
	return Verdict{Status: http.StatusNoContent}
}

// The parts of a fingerprint that have no name.
const (
	addressPart = "address"
	pathPart    = "path"
)

// fingerprintOf returns the parts of a request that the policies' keys are made from.
//
// Every request has an address and a path, and both vary for one API key. They are therefore included only if most
// rules prefer a key that reads them.
func fingerprintOf(policies []*policy.Policy) []string {
	parts := map[string]bool{}
	for _, p := range policies {
		read := map[int]bool{} // by attribute
		for _, r := range p.RequestRules() {
			for _, key := range r.Keys {
				for _, attribute := range key {
					read[attribute] = true
				}
			}
		}
		var preferred callers.Key
		if keys := mainKeys(p); len(keys) > 0 {
			preferred = keys[0]
		}
		for attribute := range read {
			for _, part := range partsOf(p.Identity(), attribute) {
				if isInEveryRequest := part == addressPart || part == pathPart; !isInEveryRequest || slices.Contains(preferred, attribute) {
					parts[part] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(parts))
}

// partsOf returns the parts that an attribute can come from. Middleware picks a node before it has the body.
func partsOf(identity *callers.Config, attribute int) (parts []string) {
	a := &identity.Attributes[attribute]
	if attribute != callers.IPAttribute {
		parts = append(parts, "attribute:"+a.Name) // the application may supply any attribute
	}
	sources := slices.Clone(a.LeafSources)
	if slices.ContainsFunc(sources, func(s request.Source) bool { return s.Kind == request.FromClaim }) {
		for _, carrier := range identity.JWT.Carriers {
			sources = append(sources, carrier.From)
		}
	}
	for _, s := range sources {
		switch {
		case s.Kind == request.FromIP:
			parts = append(parts, addressPart)
		case s.Kind == request.FromPath:
			parts = append(parts, pathPart)
		case s.Kind == request.FromApplication && s.Name != "":
			parts = append(parts, "attribute:"+s.Name)
		case s.Kind == request.FromQuery:
			parts = append(parts, "query:"+s.Name)
		case s.Kind == request.FromCookie:
			parts = append(parts, "cookie:"+s.Name)
		case s.Header != "":
			parts = append(parts, "header:"+strings.ToLower(s.Header))
		}
	}
	return parts
}
