package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/stint-limiter/stint/transport/budget"
)

// A backend is one address of the API.
type backend struct {
	name     string       // what logs and metrics call it: its host and port, or unix: and a path
	url      *url.URL     // of a Unix socket, a host stands for the path
	address  string       // the host and port of the URL
	socket   string       // the path of the Unix socket; "": it is none
	running  atomic.Int64 // requests whose answer has not ended
	connPool connPool
	http1    atomic.Bool // it has TLS, but not HTTP/2
	health
	stats counters
}

// A balancer sends each request to the healthy backend with the fewest running requests. It is the
// http.RoundTripper of the reverse proxy.
type balancer struct {
	log             *slog.Logger
	dialer          dialer
	backends        []*backend
	next            atomic.Uint64 // where the search for a backend begins, so that idle ones take turns
	http2           *http.Transport
	grpc            *http.Transport // the same for gRPC
	http1           *http.Transport // speaks HTTP/1.1, with a connection for each request
	checks          sync.WaitGroup
	ctx             context.Context // of the checks
	cancel          context.CancelFunc
	hasHealthPath   bool          // only Config.HealthPath says that a backend is back
	responseTimeout time.Duration // Config.AnswerTimeout
	requests        *budget.Share // Shares.Requests
}

const (
	// maxIdleTime is how long a connection to a backend is kept for another request. Node.js and
	// others close theirs after 5 s.
	maxIdleTime = 4 * time.Second
	// maxIdleConns is how many idle connections are kept for each backend.
	maxIdleConns = 1024
	// deadConnTimeout is how long a connection over HTTP/1.1 may be dead before the proxy notices, once
	// something is sent.
	deadConnTimeout = 2 * time.Second
	// pingInterval is how long a connection over HTTP/2 may be silent until a ping is sent, and
	// pingTime how long its answer may take. A backend may be busy with something else for a while.
	pingInterval = time.Second
	pingTimeout  = 3 * time.Second
	// livenessWindow is how long a backend counts as alive after an answer or a new connection. If it was
	// silent for longer, the proxy connects anew before it sends a request that must not be sent
	// twice.
	livenessWindow = 50 * time.Millisecond
	// maxResponseHeader bounds the headers of an answer.
	maxResponseHeader = 1 << 20
)

func newBalancer(c *Config, log *slog.Logger) *balancer {
	b := &balancer{log: log, responseTimeout: c.AnswerTimeout, hasHealthPath: c.HealthPath != "", requests: c.Shares.Requests}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.dialer = dialer{timeout: c.ConnectTimeout, backends: map[string]*backend{}, cas: c.cas, dial: c.Dial}
	if c.Dial == nil {
		b.dialer.dial = (&net.Dialer{Timeout: c.ConnectTimeout}).DialContext
	}
	b.dialer.makeRoom = b.makeRoom
	b.http1 = &http.Transport{
		DialContext:    b.dialer.connect,
		DialTLSContext: b.dialer.connectHTTP1,
		// see link. DisableKeepAlives would tell the backend, which may then cut an upload off
		// together with its answer.
		MaxIdleConnsPerHost:    -1,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: maxResponseHeader,
		DisableCompression:     true, // the client has said what it understands
	}
	b.http2 = b.http1.Clone()
	b.http2.DialTLSContext = b.dialer.connectHTTP2
	b.http2.MaxIdleConnsPerHost, b.http2.IdleConnTimeout = 0, maxIdleTime
	b.http2.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingTimeout}
	b.http2.Protocols = new(http.Protocols)
	b.http2.Protocols.SetHTTP2(true)
	b.http2.Protocols.SetUnencryptedHTTP2(true) // for gRPC
	b.http2.DialContext = b.dialer.connectCleartextHTTP2
	// Servers of gRPC end a connection after three pings while a stream is silent. So there the
	// system itself has to notice that the other machine is gone.
	b.grpc = b.http2.Clone()
	b.grpc.HTTP2 = nil
	for i, address := range c.Backends {
		u, _ := parseBackend(address) // Fill has checked it
		x := &backend{name: nameOf(u), url: u}
		if isSocket(u) {
			x.url, x.socket = &url.URL{Scheme: "http", Host: fmt.Sprintf("unix%d.invalid", i)}, u.Path
		}
		x.address = net.JoinHostPort(x.url.Hostname(), cmp.Or(x.url.Port(), map[string]string{"http": "80", "https": "443"}[x.url.Scheme]))
		b.dialer.backends[x.address] = x
		x.connPool.dial = func(ctx context.Context) (net.Conn, error) {
			return b.dialer.connectTo(ctx, x, "http/1.1")
		}
		x.connPool.alive = x.isAlive
		b.backends = append(b.backends, x)
	}
	if c.BackendCA != "" {
		b.repeat(caPollInterval, func() { b.pollCABundle(false) })
	}
	for _, x := range b.backends {
		b.monitor(x, c)
	}
	return b
}

// pick returns the healthy backend with the fewest running requests, or a backend that is down if
// no other is left. Those in tried are left out.
func (b *balancer) pick(tried []*backend) *backend {
	var best *backend
	from := int(b.next.Add(1) % uint64(len(b.backends)))
	for i := range b.backends {
		x := b.backends[(from+i)%len(b.backends)]
		if slices.Contains(tried, x) {
			continue
		}
		if best == nil || (best.isDown() && !x.isDown()) || (best.isDown() == x.isDown() && x.running.Load() < best.running.Load()) {
			best = x
		}
	}
	return best
}

// RoundTrip sends a request to a backend. If that fails, another healthy backend may get it. If
// there is none, and the connection was dead, the same one gets it once more.
func (b *balancer) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := trackBody(r)
	if err != nil {
		return nil, err
	}
	var tried []*backend
	again := false
	for host := r.Host; ; r.Host = host {
		to := b.pick(tried)
		resp, err := b.try(to, r)
		if err == nil {
			return resp, nil
		}
		tried = append(tried, to)
		if r.Context().Err() != nil || !mayRetry(r, body, err) {
			return nil, err
		}
		if b.allDown(tried) {
			if !errors.As(err, new(lostError)) || again {
				return nil, err
			}
			tried, again = nil, true
		}
		b.log.Debug("retrying request", "after", to.name, "error", err)
		r = cloneForRetry(r, body)
	}
}

// cloneForRetry returns a copy of a request for another try. What has failed may still look at the old one.
func cloneForRetry(r *http.Request, body *trackedBody) *http.Request {
	again, u := *r, *r.URL
	again.URL = &u
	if body != nil {
		again.Body = body.forRetry()
	}
	return &again
}

// allDown reports whether there is no healthy backend besides those that were tried.
func (b *balancer) allDown(tried []*backend) bool {
	return !slices.ContainsFunc(b.backends, func(x *backend) bool { return !x.isDown() && !slices.Contains(tried, x) })
}

// try sends a request to one backend.
func (b *balancer) try(to *backend, r *http.Request) (*http.Response, error) {
	r.URL.Scheme, r.URL.Host = to.url.Scheme, to.url.Host
	if to.url.Scheme == "https" && net.ParseIP(to.url.Hostname()) == nil {
		r.Host = to.url.Host // a server that has a certificate for a name expects this name
	}
	to.running.Add(1)
	begun := time.Now()
	resp, err := b.send(to, r)
	// package http panics when it writes such a status
	if err == nil && (resp.StatusCode < 100 || resp.StatusCode > 999) {
		_ = resp.Body.Close()
		err = fmt.Errorf("the backend responded with the invalid status %q", resp.Status)
	}
	// httputil.ReverseProxy would not close it
	if err == nil && resp.StatusCode == http.StatusSwitchingProtocols && !upgradeMatches(r.Header, resp.Header) {
		_ = resp.Body.Close()
		err = errors.New("the backend switched to a protocol that the client did not request")
	}
	if err != nil {
		to.running.Add(-1)
		err = b.failed(to, r, err)
		return nil, err
	}
	to.stats.recordResponse(resp.StatusCode, time.Since(begun))
	to.lastSeen.Store(time.Now().UnixNano())
	if !b.hasHealthPath {
		to.markUp(b.log, to.name)
	}
	resp.Body = trackResponseBody(resp.Body, to)
	return resp, nil
}

// upgradeMatches reports whether a backend switches to the protocol that a request has asked for.
func upgradeMatches(asked, answered http.Header) bool {
	return asked["Upgrade"] != nil && strings.EqualFold(asked.Get("Upgrade"), answered.Get("Upgrade")) && httpguts.HeaderValuesContainsToken(answered["Connection"], "Upgrade")
}

// send sends a request over HTTP/2 if the backend speaks that with TLS, or if the request is gRPC.
func (b *balancer) send(to *backend, r *http.Request) (*http.Response, error) {
	// websockets begin with a header of HTTP/1.1
	if r.Header["Upgrade"] == nil && (isGRPC(r) || (to.url.Scheme == "https" && !to.http1.Load())) {
		if !isIdempotent(r.Method) && !to.isAlive() {
			if err := b.probe(r.Context(), to); err != nil {
				return nil, err
			}
		}
		resp, err := b.sendVia(b.http2, r)
		if err != nil && !notConnected(err) && !isResponseTimeout(err) {
			err = lostError{err} // as far as one can tell
		}
		if !errors.Is(err, errOnlyHTTP1) {
			return resp, err
		}
		to.http1.Store(true)
	}
	if isShort(r) {
		return to.connPool.roundTrip(r, b.responseTimeout)
	}
	return b.sendVia(b.http1, r)
}

// sendVia sends a request through package http. The answer must begin in time.
func (b *balancer) sendVia(t *http.Transport, r *http.Request) (*http.Response, error) {
	if isGRPC(r) { // either side may pause for as long as it likes
		return b.grpc.RoundTrip(r)
	}
	if body, long := r.Body.(*trackedBody); long {
		return b.upload(t, r, body)
	}
	// it ends with the request's own, because the answer's body needs it
	ctx, giveUp := context.WithCancel(r.Context())
	late := time.AfterFunc(b.responseTimeout, giveUp)
	resp, err := t.RoundTrip(r.WithContext(ctx))
	if late.Stop() {
		return resp, err
	}
	if err == nil { // it came in the last moment, but its body cannot be read any more
		_ = resp.Body.Close()
	}
	return nil, os.ErrDeadlineExceeded
}

// isGRPC reports whether a request needs HTTP/2 to the backend, too.
func isGRPC(r *http.Request) bool {
	kind := r.Header["Content-Type"]
	return r.ProtoMajor == 2 && len(kind) == 1 && strings.HasPrefix(kind[0], "application/grpc") && !strings.HasPrefix(kind[0], "application/grpc-web")
}

// failed notes what an error says about a backend, and returns the error for the client's answer.
func (b *balancer) failed(to *backend, r *http.Request, err error) error {
	var read *readError
	switch {
	case r.Context().Err() != nil || errors.As(err, &read):
		return err // the client has gone
	case notConnected(err):
		to.stats.failed.Add(1)
		b.markDown(to, err)
		return err
	case isResponseTimeout(err):
		to.stats.late.Add(1)
		err = fmt.Errorf("%w: %w (--answer-timeout is %v)", errResponseTimeout, err, b.responseTimeout)
	default:
		to.stats.failed.Add(1)
	}
	b.logFailure(to, r, err)
	return err
}

// mayRetry reports whether another backend may get a request that has failed. The backend may have
// acted on the request if it was connected, so only a request that changes nothing, or the same
// when it comes twice, is sent again. A slow request would be slow elsewhere, too.
func mayRetry(r *http.Request, body *trackedBody, err error) bool {
	if body != nil && !body.canRepeat() {
		return false
	}
	if notConnected(err) {
		return true
	}
	return isIdempotent(r.Method) && !errors.Is(err, errResponseTimeout)
}

// isIdempotent reports whether a request does the same when it comes twice (RFC 9110, 9.2.2).
func isIdempotent(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodPut, http.MethodDelete, http.MethodTrace:
		return true
	}
	return false
}

func (b *balancer) close() {
	b.cancel()
	b.checks.Wait()
	for _, x := range b.backends {
		x.connPool.close()
	}
	b.http2.CloseIdleConnections()
	b.grpc.CloseIdleConnections()
}
