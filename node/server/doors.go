package server

import (
	"maps"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node/internal/health/markers"
	"github.com/stint-limiter/stint/node/internal/health/refusals"
	"github.com/stint-limiter/stint/node/internal/metrics"
	"github.com/stint-limiter/stint/node/internal/portal"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/protocol/envoy/authz"
	"github.com/stint-limiter/stint/transport/protocol/envoy/extproc"
	"github.com/stint-limiter/stint/transport/protocol/envoy/rls"
	"github.com/stint-limiter/stint/transport/protocol/forwardauth"
	"github.com/stint-limiter/stint/transport/protocol/gubernator"
	"github.com/stint-limiter/stint/transport/protocol/native"
	"github.com/stint-limiter/stint/transport/protocol/openapi"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// A doorSet has the integrations of a node.
type doorSet struct {
	door.Config // shared by all doors
	telemetry   *telemetry
	refusals    *refusals.Monitor
	hasTokens   bool // callers need a token

	check *native.Door
	auth  *forwardauth.Door
	begin *ticket.Door
	rls   *rls.Door        // nil without Config.GRPC
	guber *gubernator.Door // nil without Config.GRPC
	envoy *authz.Door      // nil without Config.GRPC
	proc  *extproc.Door    // nil without Config.GRPC

	portal *portal.Door // nil without Config.CustomerPages
}

// newDoors creates the doors. missing reports whether a peer has a policy that this node lacks.
// connections is the budget of the check port, of which each request that waits holds one.
func newDoors(c door.Config, missing func(policy string) bool, connections *budget.Share, t *telemetry) *doorSet {
	d := &doorSet{Config: c, telemetry: t, refusals: refusals.New(c.Log, time.Now)}
	check := d.instrument("check", c)
	check.Requests = connections
	d.check = native.New(check)
	d.auth = forwardauth.New(d.instrument("auth", c))
	d.check.Missing = missing
	d.auth.Missing = missing
	return d
}

// instrument returns the configuration for the door with a name.
func (d *doorSet) instrument(name string, c door.Config) door.Config {
	c = d.telemetry.instrument(name, c)
	c.Refused = d.refusals.Door(name)
	return c
}

func (d *doorSet) routes() map[string]fasthttp.RequestHandler {
	routes := map[string]fasthttp.RequestHandler{native.Path: d.check.Handle, forwardauth.Path: d.auth.Handle, openapi.Path: openapi.HandleChecks}
	routes[wire.WakesPath] = d.check.HandleWakes
	routes[wire.RecordsPath] = d.check.HandleRecords
	routes[wire.UndecidedPath] = d.check.HandleUndecided
	routes[setupcheck.SightingsPath] = markers.SightingsHandler(setupcheck.WitnessOf(d.Checker))
	maps.Copy(routes, d.begin.Routes())
	if d.guber != nil {
		maps.Copy(routes, d.guber.Routes())
	}
	if d.portal != nil {
		routes[portal.Path] = d.portal.Handle
	}
	return routes
}

// openGRPC creates the doors that need Config.GRPC. The gubernator door also serves HTTP on the
// check port. calls is the budget of the gRPC port. forwarding decides the requests that can outlast the node.
func (d *doorSet) openGRPC(health func() gubernator.Health, calls *budget.Share, forwarding transport.Checker) {
	processing := d.instrument("ext-proc", d.Config)
	processing.Requests, processing.Checker = calls, forwarding
	d.proc = extproc.New(processing)
	d.proc.Missing = d.check.Missing
	d.envoy = authz.New(d.instrument("ext-authz", d.Config))
	d.envoy.Missing = d.check.Missing
	d.rls = rls.New(d.instrument("envoy-rls", d.Config))
	d.rls.Missing = d.check.Missing
	withoutPolicies := door.Config{Checker: d.Checker, Clock: d.Clock, Log: d.Log}
	d.guber = gubernator.New(d.instrument("gubernator", withoutPolicies))
	d.guber.Health = health
}

// below returns the routes that receive the bodies of an API's clients, with the handlers for the
// paths below them.
func (d *doorSet) below() map[string]fasthttp.RequestHandler {
	return map[string]fasthttp.RequestHandler{forwardauth.Path: d.auth.HandleBelow, ticket.BeginPath: d.begin.HandleBelow}
}

// callers returns the callers that a text names, with their limits after overrides.
func (d *doorSet) callers(text string) []policy.Named {
	return policy.Callers(d.Policies(), text, d.Clock.Wall().Now())
}

// envoyStats returns the counters of the doors that Envoy calls over gRPC.
func (d *doorSet) envoyStats() []door.Stats {
	if d.envoy == nil {
		return nil
	}
	return []door.Stats{d.envoy.Stats(), d.proc.Stats(), d.rls.Stats()}
}

// doorStats returns the counters of all doors except the proxy.
func (p *clientPorts) doorStats() []metrics.DoorStats {
	d := p.doors
	all := []metrics.DoorStats{batchStats("check", d.check.Stats()), requestStats("auth", d.auth.Stats())}
	all = append(all, requestStats("begin", d.begin.Stats()), metrics.DoorStats{Door: "end", Responses: d.begin.Reports()})
	if d.guber != nil {
		all = append(all,
			batchStats("gubernator", d.guber.Stats()),
			requestStats("envoy-rls", d.rls.Stats()),
			requestStats("ext-authz", d.envoy.Stats()),
			requestStats("ext-proc", d.proc.Stats()),
		)
	}
	if d.portal != nil {
		all = append(all, metrics.DoorStats{Door: "customer", Responses: d.portal.Stats()})
	}
	if p.resp != nil {
		all = append(all, requestStats("resp", p.resp.Stats().Stats))
	}
	return all
}

// requestStats returns the counters of a door whose requests are allowed or denied, and batchStats
// those of a door whose requests have several checks.
func requestStats(name string, s door.Stats) metrics.DoorStats {
	return metrics.DoorStats{
		Door:      name,
		Responses: map[string]uint64{"ok": s.Allowed, "denied": s.Denied, "bad": s.Bad, "unavailable": s.Unavailable},
		Unplanned: s.Unplanned,
	}
}

func batchStats(name string, s door.Stats) metrics.DoorStats {
	return metrics.DoorStats{
		Door:      name,
		Responses: map[string]uint64{"ok": s.OK, "bad": s.Bad, "too-large": s.TooLarge, "unavailable": s.Unavailable},
		Unplanned: s.Unplanned,
	}
}
