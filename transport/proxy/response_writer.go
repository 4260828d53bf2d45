package proxy

import (
	"bufio"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/policy"
)

// An responseWriter puts the policy's headers on what the client gets. They replace a backend's headers of
// the same name, because the client needs to know the limits in front of the API, not those behind.
// They join the others only when the final status comes: httputil.ReverseProxy clears all headers
// after a status 1xx.
type responseWriter struct {
	http.ResponseWriter
	proxy         *Proxy
	interim       bool                     // the client may get a backend's status 1xx
	forwarded     bool                     // a backend answers
	quota         bool                     // the client has asked for the policy's quota_page
	policyHeaders map[string]policy.Header // the policy's headers, by the names that package http gives them
	left          int64                    // how much of the body is still to be written, if its length is known

	stream interface{ Watch() } // told when a streaming response begins; may be nil

	client     *conn       // nil: there is no server, as in a test
	upload     *upload     // nil: the request has no body
	writeStall *stallTimer // until the client takes more of the answer; nil: it speaks HTTP/1, and giveUpAfter is enough
}

// acceptsInterim reports whether a client may get a backend's status 1xx. HTTP/1.0 does not know it
// (RFC 9110, 15.2). And a client that expects a 100 gets it from http.Server, when a backend reads
// the body. That happens on another goroutine, and only one may write.
func acceptsInterim(r *http.Request) bool {
	return r.ProtoMajor > 1 || (r.ProtoAtLeast(1, 1) && r.Header["Expect"] == nil)
}

// SetPolicyHeaders is called by the middleware.
func (a *responseWriter) SetPolicyHeaders(headers []policy.Header, unplanned bool) {
	if unplanned {
		a.proxy.unplanned.Add(1)
	}
	a.policyHeaders = make(map[string]policy.Header, len(headers))
	for _, h := range headers {
		a.policyHeaders[http.CanonicalHeaderKey(h.Name)] = h
	}
}

// SetWaited is called by the middleware.
func (a *responseWriter) SetWaited(how int) {
	if how > 0 {
		a.proxy.waited[how].Add(1)
	}
}

// OnStream is called by the middleware.
func (a *responseWriter) OnStream(stream interface{ Watch() }) { a.stream = stream }

// SetQuotaPage is called by the middleware.
func (a *responseWriter) SetQuotaPage() { a.quota = true }

// finish puts the policy's headers into the header of the answer. They have the names that the
// policy gives them: people read X-RateLimit-Limit in the API's documentation, and search for that.
func (a *responseWriter) finish() {
	for canonical, own := range a.policyHeaders {
		delete(a.Header(), canonical)
		if canonical == "Content-Type" { // package http looks for it
			own.Name = canonical
		}
		a.Header()[own.Name] = []string{own.Value}
	}
}

// finishTrailer removes the backend's headers of the same name that came after the body.
func (a *responseWriter) finishTrailer() {
	for name := range a.policyHeaders {
		delete(a.Header(), name)
		delete(a.Header(), http.TrailerPrefix+name)
	}
}

func (a *responseWriter) WriteHeader(status int) {
	if status < 200 && (!a.interim || status == http.StatusSwitchingProtocols) { // a real switch goes through Hijack
		return
	}
	if status >= 200 {
		a.finish()
		early := false
		if a.upload != nil && a.forwarded {
			early = a.writeStall == nil && !a.upload.complete.Load()
			a.upload.responseStarted()
		} else if a.upload != nil {
			a.upload.awaitRemainder() // the server reads it before it sends the answer
		}
		if _, has := a.Header()["Content-Type"]; !has && a.forwarded {
			a.Header()["Content-Type"] = nil // else package http guesses one from the body
		}
		// package http does this only over HTTP/1.1, and its clients over HTTP/2 wait for the body
		if status == http.StatusNoContent || status == http.StatusNotModified {
			delete(a.Header(), "Content-Length")
		}
		if length := a.Header()["Content-Length"]; len(length) == 1 {
			a.left, _ = strconv.ParseInt(length[0], 10, 64)
		} else if a.stream != nil && isStream(a.Header()) {
			a.stream.Watch()
		}
		if early || a.proxy.draining.Load() { // http.Server could take the rest of an upload for a request
			a.Header()["Connection"] = []string{"close"} // the server of HTTP/2 turns this into GOAWAY
		}
	}
	a.ResponseWriter.WriteHeader(status)
}

// streamTypes are the content types of responses that go on for as long as there is news.
var streamTypes = []string{"text/event-stream", "application/x-ndjson", "application/ndjson", "application/jsonl", "application/stream+json", "multipart/x-mixed-replace"}

func isStream(h http.Header) bool {
	kind := h["Content-Type"]
	return len(kind) > 0 && slices.ContainsFunc(streamTypes, func(stream string) bool { return strings.HasPrefix(kind[0], stream) })
}

// Write flushes a part of a body that came alone, because the next part may take long.
// httputil.ReverseProxy does so only if the body's length is not known.
func (a *responseWriter) Write(b []byte) (int, error) {
	a.writeStall.begin()
	defer a.writeStall.end()
	n, err := a.ResponseWriter.Write(b)
	a.left -= int64(n)
	if a.left > 0 && n < bufferSize && err == nil {
		err = http.NewResponseController(a.ResponseWriter).Flush()
	}
	return n, err
}

// FlushError is called by http.ResponseController.
func (a *responseWriter) FlushError() error {
	a.writeStall.begin()
	defer a.writeStall.end()
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// Hijack is called when a backend has agreed to speak another protocol, such as websockets.
// httputil.ReverseProxy then adds the backend's headers to those that are there.
func (a *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	nc, rw, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err == nil {
		a.finish()
	}
	if c, ok := nc.(*conn); ok {
		nc = halfCloseConn{c}
	}
	return nc, rw, err
}

// halfCloseConn is a client's connection that can end in one direction while the other one goes on.
// http.Server would use that for HTTP, too, where conn.Close does more.
type halfCloseConn struct{ *conn }

func (h halfCloseConn) CloseWrite() error { return h.Conn.(halfWriter).CloseWrite() }

// LimitUnsent lets the system take little more than what is on its way. So a client that leaves
// early leaves while the answer is still written. Large answers then take more processor time.
func (a *responseWriter) LimitUnsent() {
	if a.client != nil && a.client.tcp != nil {
		limitUnsent(a.client.tcp)
	}
}

// Unsent returns how many written bytes the client has not confirmed. Over HTTP/2 other answers may
// have a part in them, so there it is 0.
func (a *responseWriter) Unsent() int64 {
	if a.client == nil || a.writeStall != nil {
		return 0
	}
	return int64(unsentBytes(a.client.tcp))
}

// Unwrap lets http.ResponseController find what the server's writer can do.
func (a *responseWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// unwrapWriter returns the answer to which w writes. The middleware may have put a writer of its
// own in front of it.
func unwrapWriter(w http.ResponseWriter) *responseWriter {
	for {
		if a, ok := w.(*responseWriter); ok {
			return a
		}
		w = w.(interface{ Unwrap() http.ResponseWriter }).Unwrap()
	}
}

// switchKey is the key of the answer in the context of a request that wants another protocol.
type switchKey struct{}

// cleanUpgradeResponse removes headers from the answer to such a request that are for this proxy, or that the
// policy has, too. httputil.ReverseProxy keeps them.
func cleanUpgradeResponse(r *http.Response) error {
	if r.StatusCode != http.StatusSwitchingProtocols {
		return nil
	}
	keepEndToEnd(r.Header)
	if a, ok := r.Request.Context().Value(switchKey{}).(*responseWriter); ok {
		for name := range a.policyHeaders {
			delete(r.Header, name)
		}
	}
	return nil
}
