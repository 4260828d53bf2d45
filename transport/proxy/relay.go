package proxy

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
)

// A relay passes one request to a backend, and its response to the client. It holds no buffer while the
// backend is silent.
//
// httputil.ReverseProxy keeps a buffer for the whole response, cannot end a stream in its protocol, and
// repeats what clean has done.
type relay struct {
	proxy  *Proxy
	w      http.ResponseWriter // the middleware may have wrapped a in it
	a      *responseWriter
	head   responseHead
	upload lentBody
}

func (p *Proxy) newRelay(w http.ResponseWriter, a *responseWriter) *relay {
	return &relay{proxy: p, w: w, a: a, head: responseHead{share: p.shares.Messages, client: w}}
}

// relay forwards a request and its response.
func (p *Proxy) relay(w http.ResponseWriter, r *http.Request, a *responseWriter) {
	x := p.newRelay(w, a)
	defer x.end(r)
	resp, err := x.sendRecordable(r)
	if err != nil {
		p.fail(w, r, err)
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusSwitchingProtocols {
		p.relayWebSocket(w, r, resp)
		return
	}
	isSubscription := a.isSubscription(r, resp)
	if body, ok := resp.Body.(*responseBody); ok && isSubscription {
		defer p.subscribe(body.interrupt)()
	}
	if x.respond(resp) == nil {
		return
	}
	if why := endOfCanceled(r.Context()); why != nil {
		why.record(a)
	} else if isSubscription && p.subscriptions.Err() != nil {
		endOfShutdown.record(a)
	} else if a.stream != nil && a.stream.IsBlocked() {
		endOfBlocked.record(a)
	}
	// The client must not take a part of the response for the whole. Only a server recovers from the panic.
	if r.Context().Value(http.ServerContextKey) != nil {
		panic(http.ErrAbortHandler)
	}
}

// sendRecordable is send, during which [Proxy.RecordWaiting] may use the call.
func (x *relay) sendRecordable(r *http.Request) (*http.Response, error) {
	if c := x.a.call; hasKnownCost(c) {
		x.a.progress.in.beginWaiting(c)
		defer x.a.progress.in.endWaiting(c)
	}
	return x.send(r)
}

// send passes the request to a backend, and returns the start of its response.
func (x *relay) send(r *http.Request) (*http.Response, error) {
	out := x.proxy.outgoing(r)
	if r.ContentLength != 0 && r.Body != nil {
		x.upload.from, out.Body = r.Body, &x.upload
		if r.ProtoMajor > 1 && x.a.upload != nil {
			x.upload.original = x.a.upload.ReadCloser
		}
	}
	if x.a.call.Work.OutwaitsClient() {
		return x.outwaitClient(out)
	}
	resp, err := x.proxy.roundTrip(out, &x.head)
	if err == nil && !x.head.hasOtherReader {
		freeHeader(out.Header)
	}
	return resp, err
}

// end is called when the handler returns.
func (x *relay) end(r *http.Request) {
	x.upload.isReturned.Store(true)
	x.head.end(x.a, r)
}

// respond passes a response to the client. If the client fails, the error is a writeError.
func (x *relay) respond(resp *http.Response) error {
	announced, isEvents := len(resp.Trailer), isStream(resp.Header)
	isUrgent := (resp.ContentLength < 0 || isEvents) && !forbidsBody(resp.Request, resp.StatusCode)
	x.takeHeaders(resp)
	x.w.WriteHeader(resp.StatusCode)
	if err := x.copyBody(resp.Body, isUrgent, isEvents); err != nil {
		x.proxy.log.Debug("response was interrupted", "error", err)
		return err
	}
	_ = resp.Body.Close() // it frees the connection, and completes the trailers
	if len(resp.Trailer) > 0 {
		x.setTrailers(resp.Trailer, len(resp.Trailer) == announced)
	}
	return nil
}

func (x *relay) takeHeaders(resp *http.Response) {
	h := x.w.Header()
	removeHopByHop(resp.Header, nil)
	if receipts := resp.Header[setupcheck.ReceiptHeader]; receipts != nil {
		x.a.call.TakeReceipts(x.proxy.via, receipts)
		delete(resp.Header, setupcheck.ReceiptHeader)
	}
	addHeaders(h, resp.Header)
	if len(resp.Trailer) > 0 {
		h["Trailer"] = []string{strings.Join(slices.Collect(maps.Keys(resp.Trailer)), ", ")}
	}
	resp.Header, resp.Request = nil, nil // a stream may last for hours
}

func (x *relay) setTrailers(trailers http.Header, areAnnounced bool) {
	_ = x.flush() // otherwise the server would give a short body a length, which leaves no room for trailers
	h, prefix := x.w.Header(), ""
	if !areAnnounced {
		prefix = http.TrailerPrefix
	}
	for name, values := range trailers {
		h[prefix+name] = append(h[prefix+name], values...)
	}
}

func (x *relay) flush() error { return http.NewResponseController(x.w).Flush() }

// copyBody copies until the body ends. With isUrgent, the headers and each part are flushed at once.
func (x *relay) copyBody(body io.ReadCloser, isUrgent, isEvents bool) error {
	if isUrgent {
		_ = x.flush() // the next write fails too
	}
	var yielder yielder
	// A small buffer will do for an event, and thousands of streams may get one at once.
	for expectsEvent := isEvents; ; {
		// An empty read waits for data in an HTTP/2 body, and in a pooledBody without a length. Otherwise
		// the next read waits, with a buffer that counts against its budget.
		_, err := body.Read(nil)
		if err == nil {
			var n int
			n, err = x.copyPart(body, expectsEvent, isUrgent)
			expectsEvent = isEvents && n < smallBufferSize
			yielder.copied(n)
		}
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (x *relay) copyPart(body io.ReadCloser, isSmall, isUrgent bool) (int, error) {
	buffers := &x.proxy.buffers
	var buffer []byte
	if isSmall {
		buffer = buffers.getSmall()
	} else {
		buffer = buffers.get()
	}
	defer buffers.put(buffer)
	n, err := body.Read(buffer)
	if err == io.EOF {
		_ = body.Close() // a client that leaves as soon as it has the last part would cancel the connection
	}
	if n == 0 {
		return 0, err
	}
	if _, err := x.w.Write(buffer[:n]); err != nil {
		return n, writeError{err}
	}
	if isUrgent {
		_ = x.flush() // the next write fails too
	}
	return n, err
}

// A writeError means that the client did not take its response.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }

func addHeaders(to, from http.Header) {
	for name, values := range from {
		if own := to[name]; len(own) > 0 {
			values = slices.Concat(own, values)
		}
		to[name] = values
	}
}

// A lentBody is a request body that another goroutine may read, but not after its handler has returned.
type lentBody struct {
	from       io.Reader
	original   io.Closer // the server's own body, if the client uses HTTP/2
	onClose    func()    // may be nil
	isReturned atomic.Bool
}

var errBodyReturned = errors.New("the request has ended")

func (b *lentBody) Read(p []byte) (int, error) {
	if b.isReturned.Load() {
		return 0, errBodyReturned
	}
	return b.from.Read(p)
}

// Close ends a read that waits for an HTTP/2 client. Until then, an http.Transport does not report that
// its backend has failed. The body of an HTTP/1 client cannot be closed during a read.
func (b *lentBody) Close() error {
	if b.onClose != nil {
		b.onClose()
	}
	if b.original == nil {
		return nil
	}
	return b.original.Close()
}
