package extproc

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	modes "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_proc/v3"
	proc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/internal/grpcstatus"
	"github.com/stint-limiter/stint/transport/internal/work"
	"github.com/stint-limiter/stint/transport/lifetime"
)

const (
	// watchAfter is the age at which a request counts as a stream, which a block of its caller ends.
	watchAfter = time.Second
	// maxFollowedBody is the longest response that Envoy sends only so that its slot is free before the client
	// has the last byte. After a longer one, the slot is free a moment later.
	maxFollowedBody = 1 << 20
)

var (
	blocked  = transport.Problem{Status: http.StatusForbidden, Detail: "the caller is blocked", Check: -1}
	slotLost = transport.Problem{Status: http.StatusServiceUnavailable, Detail: "the request has lost its concurrency slot; retry it", Check: -1}
)

// run answers a request that has reservations, and starts to follow it.
func (x *exchange) run(c *admission.Call, at part) {
	x.call, x.phase = c, running
	c.Run()
	x.countsUpload = at == headersOfRequest && x.request.ContentLength != 0 && c.Work.CountsUpload()
	x.missesUpload = x.request.ContentLength < 0 && !x.countsUpload
	c.Work.Body().MayBeLonger = x.missesUpload
	out := at.answer(x.requestChanges(c))
	out.ModeOverride = x.mode(modes.ProcessingMode_NONE)
	x.send(out)
	x.timer = time.AfterFunc(min(watchAfter, cmp.Or(c.Work.RenewEvery(), watchAfter)), x.tend)
}

// mode asks for the response, with some of its body.
func (x *exchange) mode(responseBody modes.ProcessingMode_BodySendMode) *modes.ProcessingMode {
	if x.countsUpload {
		return modeOf(modes.ProcessingMode_STREAMED, responseBody)
	}
	return modeOf(modes.ProcessingMode_NONE, responseBody)
}

func (x *exchange) onUpload(in *proc.HttpBody) {
	if x.call != nil && x.missesUpload { // more may have passed while Envoy waited for the new mode
		x.call.Work.Body().MayBeLonger = true
	}
	x.received += int64(len(in.Body))
	x.countsUpload = x.countsUpload && !in.EndOfStream
	x.send(bodyOfRequest.answer(nil))
}

// These are bits of Envoy's response.flags: no healthy upstream, a failed connection, an open circuit breaker,
// and no route.
const reachedNoBackend = 1<<1 | 1<<5 | 1<<7 | 1<<8

func (x *exchange) onResponseHeaders(in *proc.ProcessingRequest) (err error) {
	c, headers := x.call, headerList(in.GetResponseHeaders().GetHeaders().GetHeaders())
	code := headers.first(":status")
	status, err := strconv.Atoi(code)
	if err != nil || status < 100 || status > 999 {
		return fmt.Errorf("the response has the :status %s", door.Quote(code))
	}
	x.response, x.phase = http.Header{}, responding
	headers.addTo(x.response)
	x.readSize(in)
	if ending := endingOf(in, status); ending != lifetime.Answered {
		c.Interrupt(ending)
	}
	codes := x.response[grpcstatus.Header]
	x.awaitsCode = status == http.StatusOK && len(codes) == 0 && grpcstatus.HasTrailers(x.response.Get("Content-Type"))
	x.status = grpcstatus.HTTPStatus(status, codes)
	if !x.awaitsCode {
		c.Respond(x.status, x.response.Values)
	}
	out := responseHeadersAnswer(c.Headers)
	switch {
	case in.GetResponseHeaders().EndOfStream || c.Ending() != lifetime.Answered: // the body of Envoy's own error is no cost
		c.Work.Body().Sent = 0
		x.end()
	case c.Work.HasCosts() && c.Work.RenewEvery() == 0:
		x.end()
	case x.needsBody():
		c.Work.Body().Sent, x.streamsBody = 0, true
		if needs, _ := c.Work.Needs(); needs.Body {
			x.decompressor = work.NewDecompressor(x.response.Get("Content-Encoding"), c.Work)
		}
		out.ModeOverride = x.mode(modes.ProcessingMode_STREAMED)
	case x.countsUpload:
		out.ModeOverride = x.mode(modes.ProcessingMode_NONE)
	}
	x.send(out)
	return nil
}

// readSize catches up with a body that Envoy has not sent. It says how much has arrived, and can send the rest.
func (x *exchange) readSize(in *proc.ProcessingRequest) {
	if size := attribute(in, "request.size"); size != nil && x.missesUpload {
		x.received = max(x.received, int64(min(max(size.GetNumberValue(), 0), 1<<53)))
		x.call.Work.Body().MayBeLonger = false
		x.countsUpload = x.call.Work.CountsUpload()
	}
}

// endingOf tells Envoy's own errors from the API's responses.
func endingOf(in *proc.ProcessingRequest, status int) lifetime.Ending {
	flags := int64(attribute(in, "response.flags").GetNumberValue())
	switch {
	case status < http.StatusBadRequest || attribute(in, "response.code_details").GetStringValue() == "via_upstream" || flags == 0:
		return lifetime.Answered
	case flags&reachedNoBackend != 0 && attribute(in, "upstream.request_attempt_count").GetNumberValue() <= 1:
		return lifetime.NotForwarded
	}
	return lifetime.Cut
}

// needsBody reports whether Envoy must send the response's body.
func (x *exchange) needsBody() bool {
	w := x.call.Work
	needs, _ := w.Needs()
	length, err := strconv.ParseInt(x.response.Get("Content-Length"), 10, 64)
	switch {
	case x.status == http.StatusSwitchingProtocols:
		return false
	case (needs.Body || needs.Size) && !w.HasCosts():
		return true
	}
	// Envoy closes the stream as the client gets the last byte, so that client's next request could find its slot taken.
	return !x.awaitsCode && (err != nil || length <= maxFollowedBody)
}

func (x *exchange) onResponseBody(in *proc.HttpBody) {
	w := x.call.Work
	w.Body().Sent = max(w.Body().Sent, 0) + int64(len(in.Body))
	if x.decompressor != nil {
		x.decompressor.Write(in.Body)
	} else {
		w.Read(in.Body)
	}
	if in.EndOfStream {
		x.end() // before the client has the last byte
	}
	x.send(&proc.ProcessingResponse{Response: &proc.ProcessingResponse_ResponseBody{ResponseBody: &proc.BodyResponse{}}})
}

func (x *exchange) onResponseTrailers(in *proc.HttpTrailers) {
	headerList(in.GetTrailers().GetHeaders()).addTo(x.response)
	x.end()
	x.send(&proc.ProcessingResponse{Response: &proc.ProcessingResponse_ResponseTrailers{ResponseTrailers: &proc.TrailersResponse{}}})
}

// onClosed ends a request whose stream Envoy has closed. That is the only sign of a client that has left, a backend
// that fails in mid-response, a timeout of the filter, or the death of Envoy.
func (x *exchange) onClosed() {
	if x.phase == running || x.streamsBody || x.awaitsCode {
		x.call.Interrupt(lifetime.Abandoned)
		x.call.Work.Body().Interrupted = true
	}
	x.end()
}

// abandon ends a request that goes on without Stint, so that its cost remains unknown.
func (x *exchange) abandon(how lifetime.Ending) {
	if c := x.call; c != nil {
		if x.phase == running {
			how = lifetime.Admitted // nobody knows the outcome
		}
		c.Interrupt(how)
		c.LoseReport()
		c.Work.Body().Interrupted, c.Work.Body().Sent, x.countsUpload = true, -1, false
		x.end()
	}
	x.phase = done
}

// end settles and records the request.
func (x *exchange) end() {
	c := x.call
	x.call, x.phase = nil, done
	defer c.Release()
	x.timer.Stop()
	if x.unwatch != nil {
		x.unwatch()
	}
	body := c.Work.Body()
	if x.decompressor != nil && x.decompressor.Finish() != nil {
		body.Interrupted = true
	}
	body.Received = max(x.received, x.request.ContentLength)
	if x.countsUpload && x.received < x.request.ContentLength {
		body.BrokeOff, body.Arrived = true, x.received
	}
	c.End(x.finalStatus(c), x.response.Values)
}

// finalStatus returns the status by which the request counts.
func (x *exchange) finalStatus(c *admission.Call) int {
	codes := x.response[grpcstatus.Header]
	switch {
	case x.status != 0 && (!x.awaitsCode || len(codes) > 0):
		return grpcstatus.HTTPStatus(x.status, codes)
	case c.Ending() != lifetime.Answered:
		return grpcstatus.ClientClosed
	}
	return http.StatusInternalServerError // as a gRPC client sees a response without a status
}

// tend renews the slots of a request that has run for a while, and watches for a block of its caller.
func (x *exchange) tend() {
	x.mu.Lock()
	defer x.mu.Unlock()
	c, g := x.call, x.door.gate
	if c == nil {
		return
	}
	if watcher := g.BlockWatcher(); watcher != nil && x.unwatch == nil {
		x.unwatch = g.WatchBlocks(c, x.request.Header, func() { go x.cut(lifetime.Blocked, &blocked) })
		if watcher.Blocks(c.Round().Checks) {
			go x.cut(lifetime.Blocked, &blocked)
		}
	}
	pause := c.Work.RenewEvery()
	if pause == 0 {
		return
	}
	r := transport.Request{Checks: c.Work.Renewals(), Deadline: time.Now().Add(transport.DefaultTimeout), Unrecorded: true}
	g.Checker.Check(&r)
	if slices.ContainsFunc(r.Decisions, func(d transport.Decision) bool { return d.Via == transport.ViaUnavailable }) {
		pause = min(pause, admission.RetryAfter)
	}
	if slices.ContainsFunc(r.Decisions, func(d transport.Decision) bool { return !d.Allowed && d.Via != transport.ViaUnavailable }) {
		go x.cut(lifetime.Stopped, &slotLost)
	}
	x.timer.Reset(pause)
}

// cut ends a running request. Envoy responds with the problem, or resets a response that has started.
func (x *exchange) cut(how lifetime.Ending, p *transport.Problem) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.call == nil {
		return
	}
	x.door.gate.Log.Info("ending a request through Envoy", "reason", p.Detail, "client", x.request.Peer.String())
	x.call.Interrupt(how)
	x.call.Work.Body().Interrupted = true
	x.status = cmp.Or(x.status, p.Status)
	x.end()
	x.deny(p)
	x.stream.Close()
}
