package access

import "github.com/stint-limiter/stint/transport/openapi"

// A Route says who may use a route. The zero Route lets nobody pass.
type Route struct {
	// Needs is the role that a token must have.
	Needs Role
	// Open lets everybody pass: the route says nothing about callers, and changes nothing.
	Open bool
	// Forwarded says that a proxy passes on the headers of its own client. Then Authorization
	// belongs to that client, and so do the headers by which a browser shows.
	Forwarded bool
}

// Routes has each route of the ports for callers and operators, by the pattern that it is
// registered with. A node refuses every request to a route that is not here.
var Routes = map[string]Route{
	// Port P, for checks.
	"/v1/check":  {Needs: Check},
	"/v1/auth":   {Needs: Check, Forwarded: true},
	openapi.Path: {Open: true},
	// A customer has no token, but a link, which the page itself checks.
	"/v1/customer": {Open: true},

	// Port P too, for gubernator's clients.
	"/v1/GetRateLimits": {Needs: Check},
	"/v1/HealthCheck":   {Open: true},
	"/v1/LiveCheck":     {Open: true},

	// Port P+4, for gRPC: a service has one role for all of its methods.
	"/envoy.service.ratelimit.v3.RateLimitService": {Needs: Check},
	"/envoy.service.auth.v3.Authorization":         {Needs: Check},
	"/pb.gubernator.V1":                            {Needs: Check},
	"/grpc.health.v1.Health":                       {Open: true},
	"/grpc.reflection.v1.ServerReflection":         {Open: true},
	"/grpc.reflection.v1alpha.ServerReflection":    {Open: true},

	// Port P+3, for admin.
	"GET /{$}":             {Open: true}, // the page of the dashboard; what it shows has routes of its own
	"GET " + openapi.Path:  {Open: true},
	"GET /livez":           {Open: true},
	"GET /readyz":          {Open: true},
	"GET /metrics":         {Needs: Read},
	"GET /v1/members":      {Needs: Read},
	"GET /v1/explain":      {Needs: Read},
	"GET /v1/top":          {Needs: Read},
	"GET /v1/usage":        {Needs: Read},
	"GET /v1/steering":     {Needs: Read},
	"GET /v1/policies":     {Needs: Read},
	"PUT /v1/overrides":    {Needs: Steer},
	"DELETE /v1/overrides": {Needs: Steer},
	"PUT /v1/blocks":       {Needs: Steer},
	"DELETE /v1/blocks":    {Needs: Steer},
	"PUT /v1/reset":        {Needs: Steer},
	"PUT /v1/links":        {Needs: Steer}, // it lets somebody without a token read counts
	"DELETE /v1/links":     {Needs: Steer},
	"PUT /v1/policies":     {Needs: Steer},
	"DELETE /v1/policies":  {Needs: Steer},
	"POST /v1/notify/test": {Needs: Steer}, // it sends messages to other servers
	"POST /v1/forget":      {Needs: Admin},
}
