package proxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/sys/stripe"
)

// A Proxy is both the handler and the server for an API's clients. Create one with [New].
type Proxy struct {
	log       *slog.Logger
	door      middleware.Config
	limited   http.Handler
	intercept func(http.ResponseWriter, *http.Request) bool // may be nil
	accessLog io.Writer                                     // may be nil
	tracer    door.RequestTracer                            // may be nil
	buffers   buffers
	backends  *balancer
	isSticky  bool                                                       // Config.Sticky
	roundTrip func(*http.Request, *responseHead) (*http.Response, error) // that of backends, except in a test
	// messageGate decides the messages of streams. They end as they begin, and wait in queues of their own.
	messageGate *gate.Gate
	via         string // this proxy's name in the Via header

	server        *http.Server
	shares        Shares
	reserve       *budget.Reserve
	conns         conns
	streams       *streamLine
	clientTimeout time.Duration   // Config.ClientTimeout
	life          context.Context // the parent of all request contexts
	end           context.CancelCauseFunc
	stopQueues    func()       // rejects the requests that are queued by `delay`
	accepting     atomic.Int64 // calls of Serve
	running       atomic.Int64 // calls of ServeHTTP; one can outlast its connection
	draining      atomic.Bool  // each response closes its connection
	open          stripe.Set[openRequests]

	subscriptions    context.Context // is done when they must end; see subscriptions.go
	endSubscriptions context.CancelCauseFunc
	subscribed       atomic.Int64 // how many of running are subscriptions

	passed, denied, refused, unplanned atomic.Uint64 // requests
	quotas                             atomic.Uint64
	waited                             [len(middleware.WaitedWords)]atomic.Uint64
	ended                              [lifetime.Endings]atomic.Uint64
	messages                           messageCounters

	namedHeaders namedHeaders
}

// New returns a proxy that enforces the policies of door, using its Checker. c must have passed
// [Config.Fill]. New starts background health checks, which [Proxy.Shutdown] or [Proxy.Close]
// stops.
func New(c Config, entrance middleware.Config) *Proxy {
	entrance = entrance.Filled()
	p := &Proxy{log: entrance.Log, door: entrance, via: setupcheck.ViaPrefix + strings.ToLower(rand.Text()[:10]), shares: c.Shares}
	p.shares.Connections = cmp.Or(c.Shares.Connections, budget.NewShare("api", "connections", int64(c.MaxConnections), entrance.Log))
	p.reserve = budget.NewReserve(p.shares.Reserve)
	entrance.Requests = p.shares.Requests
	stopping := make(chan struct{})
	entrance.Stopping, p.stopQueues = stopping, sync.OnceFunc(func() { close(stopping) })
	p.conns = conns{Conns: budget.NewConns[*conn](p.shares.Connections), refusals: budget.NewRefusals(), heads: p.shares.Messages}
	p.conns.proxyProtocol = newProxyProtocol(c.loadBalancers, entrance.Log)
	p.conns.certs = newClientCerts(c.ClientCerts, entrance.Log)
	p.life, p.end = context.WithCancelCause(context.Background())
	p.subscriptions, p.endSubscriptions = context.WithCancelCause(context.Background())
	p.intercept = c.Intercept
	p.accessLog = c.AccessLog
	p.tracer, _ = entrance.Tracer.(door.RequestTracer)
	p.clientTimeout = c.ClientTimeout
	p.backends = newBalancer(&c, entrance.Log)
	p.isSticky = c.Sticky
	p.roundTrip = p.backends.roundTrip
	p.conns.onClose = p.backends.clientClosed
	p.streams = newStreamLine()
	p.buffers = buffers{p.shares.Buffers}
	p.limited = middleware.With(entrance)(http.HandlerFunc(p.forward))
	// A message that waits holds no more than its stream does, and is not a request to the histogram.
	// It may also wait during a shutdown, until its stream is ended.
	entrance.Requests, entrance.Latency, entrance.Stopping = nil, nil, nil
	p.messageGate = gate.New(entrance)
	p.server = p.newServer()
	return p
}

// Reload rereads Config.BackendCA. If the file is invalid, the error is logged and the previous CAs
// stay active.
func (p *Proxy) Reload() { p.backends.pollCABundle(true) }

// ReloadFailed reports whether the last reload of Config.BackendCA failed, so that older CAs are
// still active.
func (p *Proxy) ReloadFailed() bool { return p.backends.dialer.cas.failed.Load() }

// Close stops the health checks and closes idle backend connections.
func (p *Proxy) Close() {
	p.backends.close()
	p.streams.poller.Close()
}

// ServeHTTP applies the policies to r and forwards it if it is allowed.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.running.Add(1)
	defer p.running.Add(-1)
	r = dropUnannouncedTrailers(r)
	if p.accessLog != nil || p.tracer != nil {
		p.serveObserved(w, r)
	} else {
		p.serve(w, r, nil)
	}
}

// serve handles one request. logged is nil without an access log and a tracer.
func (p *Proxy) serve(w http.ResponseWriter, r *http.Request, logged *loggedWriter) {
	held, ok := p.admit(w, r)
	if !ok {
		return
	}
	a := p.newResponseWriter(w, r, logged)
	a.held = held
	a.progress = p.open.Any().begin()
	defer a.progress.advance(true)
	defer func() { p.leave(a.held) }()
	if !p.awaitTurn(r) { // only now, because a request must not wait with uncharged headers
		p.dropCanceled(w, r)
		return
	}
	defer p.noteIfTooLate(r)
	if held.isDownload {
		r = asDownload(r)
	}
	r = a.watchStalls(r, held.transfer)
	defer a.stopWatchingStalls(r)
	forwardedFor := r.Header["X-Forwarded-For"]
	if why := p.clean(r); why != nil {
		p.refused.Add(1)
		why.Respond(a)
		return
	}
	if forwardedFor != nil && r.Header["X-Forwarded-For"] == nil {
		a.removedForwardedFor = forwardedFor
	}
	if p.intercept != nil && p.intercept(a, r) {
		return
	}
	defer func() {
		if a.quota {
			p.quotas.Add(1)
		} else if !a.forwarded {
			p.denied.Add(1)
		}
	}()
	p.limited.ServeHTTP(a, r)
	a.finishTrailer()
}

// forward sends an allowed request to a backend.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request) {
	p.passed.Add(1)
	a := unwrapWriter(w)
	a.forwarded = true
	if a.logged != nil {
		a.logged.forwarded = time.Now()
	}
	if r.ProtoMajor == 1 && r.Body != nil && r.Body != http.NoBody {
		// The backend may respond before the upload has ended. Without full duplex, the server
		// would first consume the rest of the upload.
		_ = http.NewResponseController(w).EnableFullDuplex()
	}
	r = p.withAffinity(r)
	if r.Header["Upgrade"] == nil && (isGRPC(r) || (carriesMessages(r) && p.messageGate.LimitsMessages(a.call))) {
		p.relayGRPC(w, r, a)
	} else {
		p.relay(w, r, a)
	}
}
