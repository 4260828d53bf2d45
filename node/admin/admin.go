package admin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/health/markers"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
	"github.com/stint-limiter/stint/transport/protocol/openapi"
)

// A Config configures the admin API. Every field is required unless it says otherwise.
type Config struct {
	Node *node.Node
	// Callers returns the callers that a text may name: policy.Callers for the active policies.
	Callers func(text string) []policy.Named
	// Override applies the overrides of a check's key to its limits.
	Override func(*transport.Check)
	// Hash returns the key under which a record is stored for a text that may be a secret.
	Hash func(text string) string
	// MissingSince returns when a member stopped responding, or zero.
	MissingSince func(member string) time.Time
	// Forgotten is called when an operator has removed a member. It may be nil.
	Forgotten func(member string)
	// Regions returns the state of the links to other regions, or nil without any.
	Regions func() *adminapi.Regions
	// CompareRegions says what differs in each of them. It is required if Regions returns any.
	CompareRegions func(context.Context) []adminapi.RegionComparison
	// Memberships returns when each region has served. It may be nil.
	Memberships func() map[string]facts.Membership
	// LoadCapacity returns how much memory is free for loading policies. It may be nil.
	LoadCapacity func() int64
	// Policies returns the active policies.
	Policies func() []*policy.Policy
	// Programs returns the rules of programs that the node knows without a query.
	Programs func() []adminapi.Program
	// RefreshTables is tablesync.Mirror.Refresh. It also accepts the shrink of a table file.
	RefreshTables func(ctx context.Context, policy, table string, acceptShrink bool) ([]tablesync.Refreshed, error)
	// Guard authorizes requests to the admin API.
	Guard *access.Guard
	// OpenPorts has a sentence for each port that other hosts can reach without a token.
	OpenPorts []string
	// Metrics serves /metrics.
	Metrics http.Handler
	// Store holds the overrides, blocks and pushed policies.
	Store RecordStore
	// PortalLink returns a link to the customer page of a key, valid until the given time.
	PortalLink func(key string, until time.Time) (string, error)
	// Persistent reports that the node stores overrides, blocks and revocations on disk.
	Persistent bool
	// Backup writes the files under --data as a tar archive.
	Backup func(io.Writer) error
	// TestWebhooks sends a message to each webhook of the node's policies, once.
	TestWebhooks func(context.Context) []adminapi.WebhookTest
	// Usage returns the cluster's usage in the last minute. If records are given, it reports only
	// the keys to which one of them applies.
	Usage func(context.Context, []overrides.Record) adminapi.Usage
	// Live returns the current rates, with the same filter as Usage.
	Live func(context.Context, []overrides.Record) adminapi.Live
	// Rules returns what the rules of the policies have done.
	Rules func(context.Context) adminapi.Rules
	// Denials returns the denials of the last day for the keys of some records.
	Denials func(context.Context, []overrides.Record) *denials.Report
	// History returns earlier usage.
	History func(context.Context, *usagehistory.Query) adminapi.History
	// ExportHistory streams it.
	ExportHistory func(context.Context, *usagehistory.Export) (adminapi.History, error)
	// Markers has the markers of stint verify.
	Markers *markers.Service
	// Faults returns the node's account of its health.
	Faults func() []health.Fault
	// Requests bounds the requests in flight, and Messages the memory for their bodies. /livez and
	// /readyz are exempt. nil: there is no bound.
	Requests, Messages *budget.Share
	Log                *slog.Logger
}

// NewServer returns an HTTP server for the admin API, with timeouts and a limit on headers. The
// caller supplies the listener.
func NewServer(c Config) *http.Server {
	return &http.Server{
		Handler:           withinBudget(&c, Handler(c)),
		ConnState:         budget.ConnState,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      30 * time.Second,
		IdleTimeout:       60 * time.Second,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
	}
}

// pushCopies is about how much memory each byte of a push takes until the node has decoded it.
const pushCopies = 6

// withinBudget limits requests and their bodies. A push may be longer than the budget for messages. It then takes all
// of that, and the rest from the memory for loading policies. If it does not fit there, a retry would not help.
func withinBudget(c *Config, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		budgeted, longest := int64(maxPushBody), int64(maxPushBody)
		if c.Messages != nil {
			budgeted = min(budgeted, c.Messages.Stats().Max)
			longest = budgeted
		}
		if c.LoadCapacity != nil && r.Method == http.MethodPut {
			longest = max(longest, min(c.LoadCapacity()/pushCopies, maxPushBody))
		}
		h := budget.Handler{
			Requests:    c.Requests,
			Messages:    c.Messages,
			LongestBody: budgeted,
			Free:        isProbe,
			Next:        http.MaxBytesHandler(next, longest),
		}
		h.ServeHTTP(w, r)
		discardRest(w, r)
	})
}

// isProbe reports whether a request is a health probe. An orchestrator may restart the node if a
// probe gets no response.
func isProbe(r *http.Request) bool {
	return r.Method == http.MethodGet && (r.URL.Path == "/livez" || r.URL.Path == "/readyz")
}

// Handler returns the handler of the admin API.
func Handler(c Config) http.Handler {
	a := &api{Config: c, historySem: make(chan struct{}, 1), exportSem: make(chan struct{}, 1), redacted: new(redactedPush)}
	mux := http.NewServeMux()
	for pattern, page := range a.routes() {
		longest := int64(maxChangeBody) // a client that sends a longer body is cut off early
		if strings.HasSuffix(pattern, "/v1/policies") {
			longest = maxPushBody
		}
		mux.Handle(pattern, a.Guard.Wrap(pattern, http.MaxBytesHandler(a.logged(pattern, withKeyHeader(page)), longest), refuse))
	}
	return mux
}

// routes returns all handlers by their patterns. access.Routes says who may use each.
func (a *api) routes() map[string]http.Handler {
	return map[string]http.Handler{
		"GET /{$}":              http.HandlerFunc(a.dashboard),
		"GET /livez":            http.HandlerFunc(a.livez),
		"GET /readyz":           http.HandlerFunc(a.readyz),
		"GET /metrics":          a.Metrics,
		"GET " + openapi.Path:   http.HandlerFunc(describeAPI),
		"GET /v1/members":       jsonHandler(a.members),
		"POST /v1/forget":       jsonHandler(a.forget),
		"GET /v1/backup":        http.HandlerFunc(a.backup),
		"GET /v1/explain":       jsonHandler(a.explain),
		"GET /v1/top":           jsonHandler(a.usage),
		"GET /v1/live":          jsonHandler(a.live),
		"GET /v1/rules":         jsonHandler(a.rules),
		"GET /v1/reach":         jsonHandler(a.reach),
		"GET /v1/shares":        jsonHandler(a.shares),
		"GET /v1/usage":         http.HandlerFunc(a.history),
		"PUT /v1/usage/gaps":    a.acceptGap(false),
		"DELETE /v1/usage/gaps": a.acceptGap(true),
		"POST /v1/notify/test":  jsonHandler(a.testWebhooks),
		"GET /v1/steering":      http.HandlerFunc(a.listRecords),
		"PUT /v1/overrides":     a.set(overrides.Override),
		"DELETE /v1/overrides":  a.remove(overrides.Override),
		"PUT /v1/blocks":        a.set(overrides.Block),
		"DELETE /v1/blocks":     a.remove(overrides.Block),
		"PUT /v1/shadows":       jsonHandler(a.startShadow),
		"DELETE /v1/shadows":    jsonHandler(a.stopShadow),
		"PUT /v1/reset":         jsonHandler(a.reset),
		"PUT /v1/links":         jsonHandler(a.createPortalLink),
		"DELETE /v1/links":      jsonHandler(a.revoke),
		"GET /v1/policies":      http.HandlerFunc(a.pushedPolicies),
		"PUT /v1/policies":      a.push(false),
		"DELETE /v1/policies":   a.push(true),

		"GET /v1/policies/history":   jsonHandler(a.pushHistory),
		"POST /v1/policies/rollback": jsonHandler(a.rollback),

		"POST /v1/tables/refresh": jsonHandler(a.refreshTables),

		"POST /v1/markers":   jsonHandler(a.addMarker),
		"DELETE /v1/markers": jsonHandler(a.removeMarker),

		"GET /v1/regions/differences": jsonHandler(a.compareRegions),
		"PUT /v1/regions/joined":      jsonHandler(a.admitRegion),
		"PUT /v1/regions/retired":     a.retireRegion(false),
		"DELETE /v1/regions/retired":  a.retireRegion(true),

		"GET /debug/pprof/{$}":       http.HandlerFunc(listProfiles),
		"GET /debug/pprof/{profile}": http.HandlerFunc(serveProfile),
	}
}

// logged logs the owner of the token of each request that may change something.
func (a *api) logged(pattern string, page http.Handler) http.Handler {
	if strings.HasPrefix(pattern, http.MethodGet) {
		return page
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if name := access.Owner(r); name != "" {
			a.Log.Info("operator: "+pattern, "token", name)
		}
		page.ServeHTTP(w, r)
	})
}

// refuse responds to an unauthorized request. A browser then prompts for a password, which is the
// token.
func refuse(w http.ResponseWriter, no *transport.Problem) {
	if no.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Basic realm="Stint: enter a token as the password", charset="UTF-8"`)
	}
	problem(no.Status, no.Detail).Respond(w)
}

type api struct {
	Config
	// These semaphores allow one short history query, and one that lists all keys, at a time.
	historySem, exportSem chan struct{}
	redacted              *redactedPush
}

// describeAPI responds with the OpenAPI document of the admin API.
func describeAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(openapi.Admin)
}

// A jsonHandler responds in JSON. Its error becomes status 400, unless it is a problem with another
// status.
type jsonHandler func(*http.Request) (any, error)

func (page jsonHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response, err := page(r)
	if err != nil {
		respondWithError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response)
}

// respondWithError responds with status 400, unless the kind of err has another.
func respondWithError(w http.ResponseWriter, err error) {
	no := problem(http.StatusBadRequest, err.Error())
	errors.As(err, &no)
	if _, ok := errors.AsType[command.ConflictError](err); ok {
		no.Status = http.StatusConflict
	}
	if _, ok := errors.AsType[command.UnavailableError](err); ok {
		no.Status = http.StatusServiceUnavailable
	}
	no.Respond(w)
}

func problem(status int, detail string) *transport.Problem {
	return &transport.Problem{Status: status, Detail: detail, Check: -1}
}
