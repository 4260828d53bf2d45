package extproc

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	proc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/server/grpccall"
	"github.com/stint-limiter/stint/transport/server/grpcserver"
)

// A phase is what a stream waits for.
type phase uint8

const (
	awaitingRequest phase = iota
	// awaitingBody: nothing is decided, because the policy reads the request's body.
	awaitingBody
	// awaitingHeaders: the request has ended for Stint, and only its response lacks the policy's headers.
	awaitingHeaders
	// running: the request has reservations, and its response has not started.
	running
	// responding: its response has started.
	responding
	// done: Stint needs nothing more, and closes the stream.
	done
)

// An exchange is one stream.
type exchange struct {
	door   *Door
	stream *grpcserver.Stream
	// isRefused means that the node has ended the stream with an error. Only the stream's goroutine uses it.
	isRefused bool

	// mu protects the remaining fields, and is held while a message is handled. Timers and the node's shutdown
	// take it too.
	mu      sync.Mutex
	phase   phase
	request request.Request
	claim   claim
	headers []response.Header // for the response, while awaitingHeaders
	run     *run              // not nil while running or responding

	longMessage     int64 // the length of the last message that was not small
	hasAskedForTime bool  // to answer the current message
	hasAwaitedKey   bool
}

// client returns the address whose share of the capacity the stream takes.
func (x *exchange) client() netip.Addr {
	if !x.claim.client.IsValid() {
		x.claim.client = cmp.Or(policy.ClientAddress(x.door.gate.Policies(), &x.request), x.request.Peer)
	}
	return x.claim.client
}

// serve handles messages until either side needs no more.
func (x *exchange) serve() error {
	for {
		var in proc.ProcessingRequest
		err := x.stream.Receive(grpccall.Into(&in))
		isSkipped := errors.Is(err, grpcserver.ErrTooLong) || errors.Is(err, grpcserver.ErrNoMemory)
		switch {
		case errors.Is(err, grpcserver.ErrMalformed):
			return x.refuse(err)
		case status.Code(err) == codes.ResourceExhausted:
			x.applyFailureMode() // no other goroutine knows of such a stream
			return err
		case err != nil && !isSkipped:
			return nil // Envoy has ended the stream, as it does at the end of every request
		}
		if isDone, err := x.handle(&in, err); isDone || err != nil {
			return err
		}
	}
}

// handle answers one message. skipped says why it could not be read, or is nil.
func (x *exchange) handle(in *proc.ProcessingRequest, skipped error) (isDone bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.phase == done:
	case x.claim.endUpload():
		x.denyEvicted()
	case skipped != nil:
		x.onSkipped(skipped)
	case in.ObservabilityMode:
		err = errors.New("the filter has observability_mode, in which Envoy ignores every verdict")
	case x.phase == awaitingRequest && in.GetRequestHeaders() != nil:
		err = x.onRequestHeaders(in)
	case x.phase == awaitingBody && in.GetRequestBody() != nil:
		err = x.onWholeBody(in.GetRequestBody())
	case x.phase == awaitingBody && in.GetRequestTrailers() != nil: // the body is empty
		err = x.decide(trailersOfRequest, gate.RemoteBody{})
	case x.lacksVerdict() && isLocalReply(in): // the API has not had the request
		x.send(x.responseHeadersAnswer(in, nil))
		x.phase = done
	case x.phase == awaitingBody && in.GetResponseHeaders() != nil:
		err = errors.New("a request has passed without a verdict, because Envoy did not send its body: set allow_mode_override: true")
	case x.lacksVerdict():
		err = fmt.Errorf("the stream has %s before a verdict: the filter must send request headers", nameOf(in))
	default:
		err = x.follow(in)
	}
	if err != nil {
		return true, x.refuse(err)
	}
	x.hasAskedForTime = false
	return x.phase == done, nil
}

func (x *exchange) lacksVerdict() bool { return x.phase == awaitingRequest || x.phase == awaitingBody }

// follow handles a message of an allowed request. Envoy's own configuration may send more than was asked for.
func (x *exchange) follow(in *proc.ProcessingRequest) error {
	defer x.run.noteAnswer(time.Now())
	switch {
	case in.GetRequestBody() != nil && x.run.wouldExceed(in.GetRequestBody()):
		x.cutLocked(lifetime.Limited, &uploadLimited)
	case in.GetRequestBody() != nil:
		x.run.onUpload(in.GetRequestBody())
		x.send(bodyOfRequest.answer(nil))
	case in.GetRequestTrailers() != nil:
		x.run.onUpload(&proc.HttpBody{EndOfStream: true})
		x.send(trailersOfRequest.answer(nil))
	case in.GetResponseHeaders() != nil && x.phase == awaitingHeaders:
		x.send(x.responseHeadersAnswer(in, x.headers))
		x.phase = done
	case in.GetResponseHeaders() != nil && x.phase == running:
		return x.onResponseHeaders(in)
	case in.GetResponseBody() != nil && x.phase == responding:
		x.onResponseBody(in.GetResponseBody())
	case in.GetResponseTrailers() != nil && x.phase == responding:
		x.onResponseTrailers(in.GetResponseTrailers())
	default:
		return fmt.Errorf("the stream has %s out of order", nameOf(in))
	}
	return nil
}

// maxBodyOverhead is more than a message has beside its part of the body.
const maxBodyOverhead = 1 << 10

// onSkipped handles a message that was too large to read. An error would make Envoy fail open, so a
// request without a verdict gets one.
func (x *exchange) onSkipped(why error) {
	switch {
	case x.phase == awaitingBody && errors.Is(why, grpcserver.ErrTooLong):
		if x.decideWithout(x.longMessage-maxBodyOverhead, "give the node more memory") != nil {
			x.deny(&overloaded)
		}
	case x.lacksVerdict():
		x.door.gate.Count.Unavailable.Add(1)
		x.deny(&overloaded)
	default:
		x.abandon()
	}
}

// send ignores errors, because the next Receive gets them too.
func (x *exchange) send(out *proc.ProcessingResponse) { _ = x.stream.SendMsg(out) }

// refuse counts an invalid stream, and returns the error that ends it.
func (x *exchange) refuse(err error) error {
	g := x.door.gate
	x.isRefused = true
	g.Count.Bad.Add(1)
	g.Refused.Report(grpccall.Peer(x.stream.Context()), err)
	return status.Error(codes.InvalidArgument, err.Error())
}

// stop ends the stream because the node shuts down.
func (x *exchange) stop() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.phase == awaitingBody {
		x.applyFailureMode()
	}
	x.abandon()
	x.stream.Close()
}

// Evict implements grpcserver.Receiver. Envoy would serve a request whose stream just ends, so it is denied.
func (x *exchange) Evict() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.lacksVerdict() {
		x.denyEvicted()
	}
	x.abandon()
	x.stream.Close()
}

func (x *exchange) denyEvicted() {
	x.door.gate.Count.Denied.Add(1)
	x.door.warnEvicted.Do(func() {
		x.door.gate.Log.Warn("too many uploads through Envoy are incomplete; the oldest get a 408", "client", x.claim.client.String(),
			"hint", "block the client if it floods the API, or give the node more memory")
	})
	x.deny(&budget.Evicted)
}

// finish ends the request of a stream that has ended, in whatever way.
func (x *exchange) finish() {
	x.mu.Lock()
	defer x.mu.Unlock()
	defer x.door.capacity.release(x)
	if x.run != nil {
		x.onClosed()
	}
	x.phase = done
}

func nameOf(in *proc.ProcessingRequest) string {
	m := in.ProtoReflect()
	if field := m.WhichOneof(m.Descriptor().Oneofs().ByName("request")); field != nil {
		return string(field.Name())
	}
	return "an empty message"
}
