package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/protocol/frames"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// readGrace is how long a backend may still read the messages that have passed, when their request is
// canceled. They are counted, and a server drops those of a canceled call. It is shorter than abortGrace.
const readGrace = 200 * time.Millisecond

// A grpcCall ends with a status, between two messages of its response. The backend's call is then
// canceled, because the end of the request's body would tell it that the client has sent everything.
type grpcCall struct {
	stream
	request context.Context
	ctx     context.Context // of the backend's call, which outlasts request by the rest of a message
	cancel  context.CancelCauseFunc

	// These are nil unless the messages are counted.
	in     io.Reader       // the request's body
	upload context.Context // is done when the backend takes no more of it

	response io.ReadCloser

	mu       sync.Mutex // protects the following fields
	out      frames.Tracker
	isEnding bool // the response ends with its current message
}

// relayGRPC is relay for a gRPC call.
func (p *Proxy) relayGRPC(w http.ResponseWriter, r *http.Request, a *responseWriter) {
	g := &grpcCall{request: r.Context(), out: frames.NewGRPCTracker()}
	g.open(a, r)
	defer g.record(a)
	g.ctx, g.cancel = context.WithCancelCause(context.WithoutCancel(g.request))
	defer g.cancel(nil)
	defer context.AfterFunc(g.request, g.interrupt)()
	r = r.WithContext(g.ctx)
	x := p.newRelay(w, a)
	defer x.end(r)
	if g.limits != nil {
		var stopUpload context.CancelFunc
		g.upload, stopUpload = context.WithCancel(g.ctx)
		defer stopUpload()
		x.upload.onClose = func() {
			stopUpload()
			g.limits.stop()
		}
		g.in = g.limits.readGRPC(r.Body)
		// A short body of known length would be read in full first, and a refusal would lose the earlier messages.
		r.Body, r.ContentLength = io.NopCloser(grpcRequest{g}), -1
	}
	resp, err := x.send(r)
	if err == nil {
		defer resp.Body.Close()
		// An http.Transport notices no cancellation while it waits for the client's next message.
		defer context.AfterFunc(g.ctx, func() { _ = x.upload.Close() })()
	}
	g.noteUploadLimit(err)
	why := g.end.Load()
	hasBody := err == nil && resp.Header[grpcstatus.Header] == nil
	switch {
	case why != nil && why.isRefusal() && !hasBody:
		a.call.Interrupt(endCauses[why.cause].ending)
		why.respond(w)
	case err != nil:
		p.fail(w, r, err)
	case !hasBody:
		_ = x.respond(resp) // it is no more than a status
	default:
		defer p.subscribe(func() { g.endFor(endOfShutdown) })()
		g.response, resp.Body = resp.Body, grpcResponse{g}
		g.finish(w.Header(), x.respond(resp))
	}
}

// finish sets the status of a response with a body, unless that of the backend stands. err is that of relaying it.
func (g *grpcCall) finish(h http.Header, err error) {
	g.noteUploadLimit(err)
	why := g.end.Load()
	hasClientFailed := g.request.Err() != nil || errors.As(err, new(*readError))
	switch {
	case why == nil && err != nil && hasClientFailed, errors.As(err, new(writeError)):
		panic(http.ErrAbortHandler) // nobody would get a status
	case why == nil && err != nil:
		why = g.setEnd(endOfBackend)
	case why == nil, err == nil && !why.isRefusal():
		return
	}
	for _, name := range []string{grpcstatus.Header, grpcstatus.MessageHeader, grpcstatus.DetailsHeader} {
		delete(h, name)
		delete(h, http.TrailerPrefix+name)
	}
	why.setStatus(h, http.TrailerPrefix)
}

// noteUploadLimit ends the call if an error says that its request has spent a limit on request.size.
func (g *grpcCall) noteUploadLimit(err error) {
	if errors.Is(err, middleware.ErrUploadLimited) {
		_ = g.setEnd(endOfUpload) // an earlier reason stays
	}
}

// interrupt is called when the request is canceled.
func (g *grpcCall) interrupt() {
	why := endOfCanceled(g.request)
	if why == nil {
		g.cancel(context.Cause(g.request))
		return
	}
	g.endFor(why)
}

// endFor ends the call for a cause that is not its client's.
func (g *grpcCall) endFor(why *streamEnd) {
	_ = g.setEnd(why)
	if g.limits != nil {
		g.limits.stop()
		g.limits.awaitResponses(readGrace, g.ctx.Done())
	}
	g.endResponse(interruptTimeout)
}

// endResponse ends the response with its current message, or after the timeout.
func (g *grpcCall) endResponse(timeout time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isEnding = true
	if !g.endAtBoundary() {
		time.AfterFunc(timeout, g.cancelBackend)
	}
}

// endAtBoundary reports whether the response has ended. The caller holds g.mu.
func (g *grpcCall) endAtBoundary() bool {
	if g.out.IsAtBoundary() {
		g.cancelBackend()
	}
	return g.out.IsAtBoundary()
}

func (g *grpcCall) cancelBackend() { g.cancel(context.Cause(g.request)) }

// A grpcRequest is the request body of a grpcCall whose messages are counted.
type grpcRequest struct{ *grpcCall }

// Read returns the error of a frame only when the response has ended, because an error aborts both directions.
func (g grpcRequest) Read(p []byte) (int, error) {
	n, err := g.in.Read(p)
	why, isRefused := errors.AsType[*streamEnd](err)
	if !isRefused && !errors.Is(err, errStreamEnded) {
		return n, err
	}
	go g.limits.backlog.Discard()
	if isRefused && why.isRefusal() {
		g.limits.awaitResponses(responseGrace, g.upload.Done())
		g.endResponse(closeTimeout)
	}
	<-g.upload.Done()
	return n, err
}

// A grpcResponse is the response body of a grpcCall.
type grpcResponse struct{ *grpcCall }

func (g grpcResponse) Read(p []byte) (int, error) {
	n, err := g.response.Read(p)
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isEnding {
		g.out.Follow(p[:n])
		return n, err
	}
	n = g.out.Finish(p[:n])
	if g.endAtBoundary() {
		return n, errStreamEnded
	}
	return n, err
}

func (g grpcResponse) Close() error { return g.response.Close() }

// respond writes a gRPC response that is no more than a status.
func (e *streamEnd) respond(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/grpc")
	e.setStatus(w.Header(), "")
	w.WriteHeader(http.StatusOK)
}

// setStatus sets the gRPC status. prefix makes it a trailer.
func (e *streamEnd) setStatus(h http.Header, prefix string) {
	h[prefix+grpcstatus.Header] = []string{endCauses[e.cause].grpcStatus}
	h[prefix+grpcstatus.MessageHeader] = []string{e.text}
	for _, own := range e.headers {
		if name := http.CanonicalHeaderKey(own.Name); strings.HasPrefix(name, "Grpc-") || name == "Retry-After" {
			h[prefix+name] = []string{own.Value}
		}
	}
}
