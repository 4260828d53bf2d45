package server

import (
	"net/netip"
	"time"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/metrics"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door/refusal"
	"github.com/stint-limiter/stint/transport/protocol/forwardauth"
	"github.com/stint-limiter/stint/transport/protocol/native"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
)

// doorOfRoute names the door behind each route that decides checks: HTTP paths, and gRPC methods.
var doorOfRoute = map[string]string{
	native.Path:         "check",
	forwardauth.Path:    "auth",
	ticket.BeginPath:    "begin",
	"/v1/GetRateLimits": "gubernator",

	"/pb.gubernator.V1/GetRateLimits":                              "gubernator",
	"/envoy.service.auth.v3.Authorization/Check":                   "ext-authz",
	"/envoy.service.ext_proc.v3.ExternalProcessor/Process":         "ext-proc",
	"/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit": "envoy-rls",
}

// reportUnauthorized reports a request that a port's guard has rejected, if it is a check.
func (d *doorSet) reportUnauthorized(route string, from netip.Addr, problem *transport.Problem) {
	// Without tokens, a guard also rejects the requests of web pages, which are no mistake of a caller.
	if door, isCheck := doorOfRoute[route]; isCheck && (d.hasTokens || access.IsRefusalOfOutsider(problem)) {
		d.refusals.Door(door)(refusal.Check{Cause: refusal.Token, From: from, Reason: problem.Detail})
	}
}

// refusalFaults returns a fault for each ongoing streak of refused checks.
func (d *doorSet) refusalFaults(time.Time) (findings []health.Finding) {
	for _, w := range d.refusals.Warnings() {
		findings = append(findings, health.Refused.Holds(w.Text).Of(w.Kind).Times(w.Count))
	}
	return findings
}

// refusedChecks returns the counts of refused checks. hasClientCA says that callers need a certificate.
func (d *doorSet) refusedChecks(hasClientCA bool) (all []metrics.RefusedChecks) {
	callersAuthenticate := d.hasTokens || hasClientCA
	for _, c := range d.refusals.Counts() {
		all = append(all, metrics.RefusedChecks{
			Door: c.Door, Cause: c.Cause.String(), Authenticated: callersAuthenticate && c.Cause != refusal.Token, Count: c.Total,
		})
	}
	return all
}
