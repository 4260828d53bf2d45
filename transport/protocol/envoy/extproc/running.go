package extproc

import (
	"net/http"
	"strconv"
	"time"

	modes "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_proc/v3"
	proc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/server/grpcserver"
)

const (
	// watchAfter is the age at which a request counts as a stream, which a block of its caller ends.
	watchAfter = time.Second
	// maxFollowedBody is the longest response that Envoy sends only so that its slot is free before the client
	// has the last byte. After a longer one, the slot is free a moment later.
	maxFollowedBody = 1 << 20
)

var (
	blocked       = transport.Problem{Status: http.StatusForbidden, Detail: "the caller is blocked", Check: -1}
	uploadLimited = transport.Problem{
		Status: http.StatusTooManyRequests, Detail: "the request body exceeds what remains of the rate limit", Check: -1,
	}
	slotLost = transport.Problem{
		Status: http.StatusBadGateway, Detail: "the request has lost its concurrency slot; the API may have carried it out", Check: -1,
	}
)

// A run is an allowed request that has reservations.
type run struct {
	call     *admission.Call
	follower admission.Follower
	began    time.Time

	upload        admission.Upload
	streamsUpload bool // Envoy sends the request's body in parts, and the last one is to come
	missesUpload  bool // that body has no declared length, and Envoy has not sent all of it

	response    http.Header // and its trailers
	streamsBody bool        // Envoy was asked for the response's body
	sent        int64       // bytes of that body

	isConfirmed bool // Envoy has sent a message after the verdict, so the verdict came in time
	wasSlow     bool // an answer has taken so long that Envoy may have gone on without it

	watch   *time.Timer // starts the watch for blocks
	unwatch func()      // nil until then
}

// startRun answers a request that has reservations, and starts to follow it.
func (x *exchange) startRun(c *admission.Call, at part, received int64) {
	r := &run{call: c, began: time.Now(), response: http.Header{}}
	r.follower = c.Follow(r.response.Values)
	r.follower.Received(received)
	r.streamsUpload = at == headersOfRequest && c.Request.ContentLength != 0 && c.Work.CountsUpload()
	r.missesUpload = c.Request.ContentLength < 0 && !r.streamsUpload
	r.upload = admission.Upload{IsCounted: r.streamsUpload, Arrived: received, MayBeLonger: r.missesUpload}
	r.watch = time.AfterFunc(watchAfter, x.watchBlocks)
	x.run = r
	x.phase = running
	c.Run()
	r.follower.KeepSlots(func() { go x.cut(lifetime.Stopped, &slotLost) })
	out := at.answer(x.requestChanges(c))
	out.ModeOverride = r.mode(modes.ProcessingMode_NONE)
	x.send(out)
}

// mode asks for the response, with some of its body.
func (r *run) mode(responseBody modes.ProcessingMode_BodySendMode) *modes.ProcessingMode {
	if r.streamsUpload {
		return modeOf(modes.ProcessingMode_STREAMED, responseBody)
	}
	return modeOf(modes.ProcessingMode_NONE, responseBody)
}

// wouldExceed reports whether the next part of the request's body costs more than a limit has left. r may be nil.
func (r *run) wouldExceed(in *proc.HttpBody) bool {
	return r != nil && len(in.Body) > 0 && r.call.Work.IsUploadTooLarge(r.upload.Arrived+int64(len(in.Body)), time.Since(r.began))
}

// onUpload counts a part of the request's body. r may be nil.
func (r *run) onUpload(in *proc.HttpBody) {
	if r == nil {
		return
	}
	if r.missesUpload && len(in.Body) > 0 { // more may have passed while Envoy waited for the new mode
		r.upload.MayBeLonger = true
	}
	r.upload.Arrived += int64(len(in.Body))
	r.follower.Received(r.upload.Arrived)
	r.streamsUpload = r.streamsUpload && !in.EndOfStream
}

func (x *exchange) onResponseHeaders(in *proc.ProcessingRequest) error {
	r, c := x.run, x.run.call
	status, err := statusOf(in)
	if err != nil {
		return err
	}
	x.phase = responding
	headerList(in.GetResponseHeaders().GetHeaders().GetHeaders()).addTo(r.response)
	r.readSize(in)
	from := admission.FromBackend
	if ending := endingOf(in, status); ending != lifetime.Answered {
		c.Interrupt(ending)
		from = admission.FromGateway
	}
	r.follower.Start(status, from)
	r.follower.Sent(0)
	out := x.responseHeadersAnswer(in, c.Headers)
	switch {
	case in.GetResponseHeaders().EndOfStream, from == admission.FromGateway:
		x.end()
	case c.Work.HasCosts() && c.Work.RenewEvery() == 0:
		x.end()
	case r.needsBody():
		r.streamsBody = true
		out.ModeOverride = r.mode(modes.ProcessingMode_STREAMED)
	case r.streamsUpload:
		out.ModeOverride = r.mode(modes.ProcessingMode_NONE)
	}
	x.send(out)
	return nil
}

// readSize catches up with a body that Envoy has not sent. It says how much has arrived, and can send the rest.
func (r *run) readSize(in *proc.ProcessingRequest) {
	if size := attribute(in, "request.size"); size != nil && r.missesUpload {
		r.upload.Arrived = max(r.upload.Arrived, int64(min(max(size.GetNumberValue(), 0), 1<<53)))
		r.upload.MayBeLonger = false
		r.follower.Received(r.upload.Arrived)
		r.streamsUpload = r.call.Work.CountsUpload()
	}
}

// needsBody reports whether Envoy must send the response's body.
func (r *run) needsBody() bool {
	w := r.call.Work
	needs, _ := w.Needs()
	length, err := strconv.ParseInt(r.response.Get("Content-Length"), 10, 64)
	switch {
	case r.follower.Status() == http.StatusSwitchingProtocols:
		return false
	case (needs.Body || needs.Size) && !w.HasCosts():
		return true
	}
	// Envoy closes the stream as the client gets the last byte, so that client's next request could find its slot taken.
	return !r.follower.AwaitsCode() && (err != nil || length <= maxFollowedBody)
}

func (x *exchange) onResponseBody(in *proc.HttpBody) {
	r := x.run
	r.sent += int64(len(in.Body))
	r.follower.Buffered(r.sent)
	r.follower.Write(in.Body)
	if in.EndOfStream {
		x.end() // before the client has the last byte
	}
	x.send(&proc.ProcessingResponse{Response: &proc.ProcessingResponse_ResponseBody{ResponseBody: &proc.BodyResponse{}}})
}

func (x *exchange) onResponseTrailers(in *proc.HttpTrailers) {
	headerList(in.GetTrailers().GetHeaders()).addTo(x.run.response)
	x.end()
	x.send(&proc.ProcessingResponse{Response: &proc.ProcessingResponse_ResponseTrailers{ResponseTrailers: &proc.TrailersResponse{}}})
}

// noteAnswer follows the answer to a message that arrived after the verdict. r may be nil.
func (r *run) noteAnswer(arrived time.Time) {
	if r == nil {
		return
	}
	r.isConfirmed = true
	r.wasSlow = r.wasSlow || time.Since(arrived) >= grpcserver.MaxSilence
}

// mayGoOn reports whether Envoy may still serve the request of a closed stream. Envoy does not say. But if the client
// leaves or the backend fails, it closes only the stream. A change of the cluster or a failed keepalive closes the
// whole connection, and a timeout of the filter follows a silence or a slow answer.
func (x *exchange) mayGoOn() bool {
	return !x.run.isConfirmed || x.hasLostContact()
}

// hasLostContact reports whether the node or its connection has given Envoy a reason to close the stream.
func (x *exchange) hasLostContact() bool {
	return x.isRefused || x.run.wasSlow || !x.stream.HasKeptContact()
}

// onClosed ends a request whose stream has closed.
func (x *exchange) onClosed() {
	r := x.run
	isPremature := x.phase == running || r.streamsBody || r.follower.AwaitsCode()
	if !isPremature {
		x.end()
		return
	}
	if !x.mayGoOn() {
		r.call.Interrupt(lifetime.Abandoned)
		r.follower.Truncate()
		x.end()
		return
	}
	defer x.closeRun()
	if r.streamsUpload && !r.missesUpload {
		r.upload.MayBeLonger = true
	}
	if x.hasLostContact() {
		r.follower.LoseContact()
	}
	r.follower.EndUnknown(r.upload)
}

// awaitsCost reports whether the request's cost depends on what Envoy has yet to send.
func (x *exchange) awaitsCost() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	r := x.run
	if r == nil {
		return false
	}
	return x.phase == running || (r.streamsBody && !r.call.Work.HasCosts())
}

// abandon lets a request go on without Stint.
func (x *exchange) abandon() {
	switch x.phase {
	case running:
		defer x.closeRun()
		x.run.follower.LoseContact()
		x.run.follower.EndUnreported(lifetime.Admitted) // nobody knows the outcome
	case responding:
		defer x.closeRun()
		x.run.follower.EndUnreported(lifetime.Stopped)
	default:
		x.phase = done
	}
}

func (x *exchange) end() {
	defer x.closeRun()
	x.run.follower.End(x.run.upload)
}

// closeRun frees a request that has ended.
func (x *exchange) closeRun() {
	r := x.run
	x.run = nil
	x.phase = done
	r.watch.Stop()
	if r.unwatch != nil {
		r.unwatch()
	}
	r.call.Release()
}

// watchBlocks lets a block of its caller end a request that has run for a while.
func (x *exchange) watchBlocks() {
	x.mu.Lock()
	defer x.mu.Unlock()
	r, watcher := x.run, x.door.gate.BlockWatcher()
	if r == nil || watcher == nil {
		return
	}
	onBlock := func() { go x.cut(lifetime.Blocked, &blocked) }
	r.unwatch = x.door.gate.WatchBlocks(r.call, x.request.Header, onBlock)
	if watcher.Blocks(r.call.Round().Checks) {
		onBlock()
	}
}

// cut ends a running request. Envoy responds with the problem, or resets a response that has started.
func (x *exchange) cut(how lifetime.Ending, p *transport.Problem) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.cutLocked(how, p)
}

func (x *exchange) cutLocked(how lifetime.Ending, p *transport.Problem) {
	r := x.run
	if r == nil {
		return
	}
	x.door.gate.Log.Info("ending a request through Envoy", "reason", p.Detail, "client", x.request.Peer.String())
	r.call.Interrupt(how)
	r.follower.Truncate()
	r.follower.Start(p.Status, admission.FromGateway)
	x.end()
	x.deny(p)
	x.stream.Close()
}
