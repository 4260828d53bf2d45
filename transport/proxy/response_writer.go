package proxy

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/admission/machine"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/middleware/frontend"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// A responseWriter adds the policy's headers to the response. They replace backend headers of the
// same name, because the client needs the limits in front of the API, not those behind it. They are
// added only with the final status, because a 1xx response must not have them.
type responseWriter struct {
	http.ResponseWriter
	proxy         *Proxy
	interim       bool // the client may receive a backend's 1xx responses
	forwarded     bool // the request was passed to a backend
	quota         bool // the request is for the policy's quota_page
	policyHeaders []policyHeader
	left          int64 // the body bytes still to be written, if the length is known

	call     *admission.Call // from Decided until Ended
	progress progress
	logged   *loggedWriter   // nil without an access log and a tracer
	stream   frontend.Stream // notified when a streaming response begins; may be nil

	client     *conn       // nil: there is no server, as in a test
	upload     *upload     // nil: the request has no body
	writeStall *stallTimer // times blocked writes over HTTP/2; nil over HTTP/1, where giveUpAfter suffices

	request     *http.Request // as it has arrived
	held        requestShares
	isEvictable bool // see slow_readers.go

	untrustedPeer bool // see request.Request.UntrustedPeer

	removedForwardedFor []string
}

var _ frontend.Writer = (*responseWriter)(nil)

func (p *Proxy) newResponseWriter(w http.ResponseWriter, r *http.Request, logged *loggedWriter) *responseWriter {
	return &responseWriter{
		ResponseWriter: w, proxy: p, request: r, logged: logged, interim: acceptsInterim(r), untrustedPeer: p.hasUntrustedPeer(r),
	}
}

// RemovedForwardedFor returns the X-Forwarded-For of an untrusted peer, for health and stint verify.
func (a *responseWriter) RemovedForwardedFor() []string { return a.removedForwardedFor }

// UntrustedPeer tells the middleware that no policy may treat the peer as a trusted proxy.
func (a *responseWriter) UntrustedPeer() bool { return a.untrustedPeer }

// acceptsInterim reports whether a client may receive a backend's 1xx responses. HTTP/1.0 does not
// support them (RFC 9110, 15.2). A client that sent Expect gets its 100 from http.Server when the
// body is read. That happens on another goroutine, and writes must not be concurrent.
func acceptsInterim(r *http.Request) bool {
	return r.ProtoMajor > 1 || (r.ProtoAtLeast(1, 1) && r.Header["Expect"] == nil)
}

// Decided implements admission.Listener, as do Recorded and Ended.
func (a *responseWriter) Decided(c *admission.Call) {
	a.call = c
	a.HeadersRevised()
	if c.PlanError != nil {
		a.proxy.unplanned.Add(1)
	}
	if c.Waited != machine.NotQueued {
		a.proxy.waited[c.Waited].Add(1)
	}
	if a.proxy.accessLog != nil {
		a.logged.recordDecision(c)
	}
	if a.proxy.tracer != nil {
		a.logged.route = c.Pattern()
	}
}

// HeadersRevised is called by the middleware. A header replaces an earlier one of the same name.
func (a *responseWriter) HeadersRevised() {
	a.policyHeaders = make([]policyHeader, len(a.call.Headers))
	for i, h := range a.call.Headers {
		a.policyHeaders[i] = policyHeader{h.Name, canonicalName(h.Name), [1]string{h.Value}}
	}
}

// A policyHeader is a header in the forms that a response needs.
type policyHeader struct {
	name, canonical string
	values          [1]string
}

// canonicalName is http.CanonicalHeaderKey, which would allocate for the default headers of a policy.
func canonicalName(name string) string {
	switch name {
	case "X-RateLimit-Limit":
		return "X-Ratelimit-Limit"
	case "X-RateLimit-Remaining":
		return "X-Ratelimit-Remaining"
	case "X-RateLimit-Reset":
		return "X-Ratelimit-Reset"
	}
	return http.CanonicalHeaderKey(name)
}

// Recorded may be called by [Proxy.RecordWaiting]. The access log and the span wait for the end of a stream.
func (a *responseWriter) Recorded(c *admission.Call) {
	a.progress.advance(c.Work == nil)
}

func (a *responseWriter) Ended(c *admission.Call) {
	a.call = nil
	a.proxy.ended[c.Ending()].Add(1)
	if a.logged != nil {
		a.logged.ending, a.logged.line.End = c.Ending(), c.Ending().String()
	}
}

// respond reports the start of the response to a forwarded request. If that has reservations, the
// middleware has done so, and knows the status of a gRPC call too.
func (a *responseWriter) respond(status int) {
	if a.forwarded && a.call != nil && a.call.Work == nil {
		a.call.Respond(status, nil)
	}
}

// ServerContext is called by the middleware.
func (a *responseWriter) ServerContext() context.Context { return a.proxy.life }

// OnStream is called by the middleware.
func (a *responseWriter) OnStream(stream frontend.Stream) { a.stream = stream }

// SetQuotaPage is called by the middleware.
func (a *responseWriter) SetQuotaPage() { a.quota = true }

// finish copies the policy's headers into the response. They keep the policy's spelling, because
// users search for X-RateLimit-Limit as the API's documentation writes it.
func (a *responseWriter) finish() {
	h := a.Header()
	isShared := a.forwarded && response.IsShared(func(name string) []string { return h[name] }, a.request.Header["Authorization"] != nil)
	for i := range a.policyHeaders {
		own := &a.policyHeaders[i]
		isReplaced := slices.ContainsFunc(a.policyHeaders[i+1:], func(later policyHeader) bool { return later.canonical == own.canonical })
		switch {
		case isReplaced, isShared && own.name != setupcheck.ReceiptHeader:
		case own.canonical == "Content-Type": // net/http looks it up by its canonical name
			h[own.canonical] = own.values[:]
		default:
			delete(h, own.canonical)
			h[own.name] = own.values[:]
		}
	}
}

// finishTrailer removes backend trailers that have the name of a policy header.
func (a *responseWriter) finishTrailer() {
	for _, own := range a.policyHeaders {
		delete(a.Header(), own.canonical)
		delete(a.Header(), http.TrailerPrefix+own.canonical)
	}
}

func (a *responseWriter) WriteHeader(status int) {
	// a real switch goes through Hijack
	if status < 200 && (!a.interim || status == http.StatusSwitchingProtocols) {
		return
	}
	if status >= 200 {
		a.respond(status)
		a.finish()
		early := false
		if a.upload != nil && a.forwarded {
			early = a.writeStall == nil && !a.upload.complete.Load()
			a.upload.responseStarted()
		} else if a.upload != nil {
			a.upload.awaitRemainder() // the server reads it before it sends the response
		}
		if _, has := a.Header()["Content-Type"]; !has && a.forwarded {
			a.Header()["Content-Type"] = nil // otherwise net/http sniffs one from the body
		}
		// net/http removes it only over HTTP/1.1, and its HTTP/2 client would wait for the body.
		if status == http.StatusNoContent || status == http.StatusNotModified {
			delete(a.Header(), "Content-Length")
		}
		if length := a.Header()["Content-Length"]; len(length) == 1 {
			a.left, _ = strconv.ParseInt(length[0], 10, 64)
		} else if a.stream != nil && isStream(a.Header()) {
			a.stream.Watch()
		}
		if early || a.proxy.draining.Load() { // http.Server could parse the rest of an upload as a request
			a.Header()["Connection"] = []string{"close"} // the server of HTTP/2 turns this into GOAWAY
		}
	}
	a.ResponseWriter.WriteHeader(status)
}

// streamTypes are the content types of open-ended responses.
var streamTypes = []string{
	"text/event-stream", "application/x-ndjson", "application/ndjson", "application/jsonl",
	"application/stream+json", "multipart/x-mixed-replace",
}

func isStream(h http.Header) bool {
	kind := h["Content-Type"]
	return len(kind) > 0 && slices.ContainsFunc(streamTypes, func(stream string) bool { return strings.HasPrefix(kind[0], stream) })
}

// Write flushes after a partial buffer, because the backend may be slow to send the next part.
// The relay does so only if the body's length is unknown.
func (a *responseWriter) Write(b []byte) (int, error) {
	a.beginWrite()
	defer a.endWrite(len(b))
	n, err := a.ResponseWriter.Write(b)
	a.left -= int64(n)
	if a.left > 0 && n < bufferSize && err == nil {
		err = http.NewResponseController(a.ResponseWriter).Flush()
	}
	return n, err
}

// FlushError is called by http.ResponseController.
func (a *responseWriter) FlushError() error {
	a.beginWrite()
	defer a.endWrite(0)
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// Hijack is called when a backend has accepted a protocol upgrade, such as WebSocket.
// The relay then adds the backend's headers to the existing ones.
func (a *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err == nil {
		a.respond(http.StatusSwitchingProtocols)
		a.finish()
	}
	if c, ok := nc.(*conn); ok {
		nc = halfCloseConn{c}
	}
	return nc, rw, err
}

// A halfCloseConn adds CloseWrite to an upgraded client connection. conn does not have it, because
// http.Server would also use it for HTTP, where conn.Close does more.
type halfCloseConn struct{ *conn }

func (h halfCloseConn) CloseWrite() error { return h.Conn.(halfWriter).CloseWrite() }

// LimitUnsent shrinks the kernel's send queue, so that an early disconnect is noticed while the
// response is still being written. It costs CPU for large responses.
func (a *responseWriter) LimitUnsent() {
	if a.client != nil && a.client.tcp != nil {
		limitUnsent(a.client.tcp)
	}
}

// Unsent returns how many written bytes the client has not acknowledged. It returns 0 over HTTP/2,
// where other responses share the connection.
func (a *responseWriter) Unsent() int64 {
	if a.client == nil || a.writeStall != nil {
		return 0
	}
	return int64(unsentBytes(a.client.tcp))
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (a *responseWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// A wrapper is a response writer around another, as http.ResponseController defines it. All writers between the
// server and the relay are wrappers.
type wrapper interface {
	Unwrap() http.ResponseWriter
}

// unwrapWriter returns the proxy's responseWriter, which the middleware may have wrapped.
func unwrapWriter(w http.ResponseWriter) *responseWriter {
	for {
		if a, ok := w.(*responseWriter); ok {
			return a
		}
		w = w.(wrapper).Unwrap()
	}
}
