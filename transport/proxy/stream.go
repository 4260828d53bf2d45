package proxy

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/protocol/frames"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// The proxy ends a WebSocket or a gRPC call in its own protocol, so that the client knows whether to come
// back. websocket.go and grpc.go take the same steps:
//
//	a cause arises ─► after a refusal, the backend responds to the earlier messages ─► its current frame ends ─► the client is told

const (
	// responseGrace is how long the backend may still respond to the messages before a refused one.
	// Many servers stop sending as soon as they learn that a stream ends.
	responseGrace = 500 * time.Millisecond
	// closeTimeout is how long the client and the backend then get to end the stream in order.
	closeTimeout = 5 * time.Second
	// interruptTimeout replaces both if the stream's request is canceled.
	interruptTimeout = time.Second
)

// An endCause says why the proxy has ended a stream.
type endCause uint8

const (
	overLimit endCause = iota
	overBacklog
	undecided
	tooManyFreeFrames
	invalidFrame
	callerBlocked
	slotLost
	shuttingDown
	backendFailed
	endCauseCount
)

var endCauses = [endCauseCount]struct {
	word       string // in metrics and logs
	ending     lifetime.Ending
	grpcStatus string
}{
	overLimit:         {"limit", lifetime.Limited, grpcstatus.ResourceExhausted},
	overBacklog:       {"backlog", lifetime.Limited, grpcstatus.ResourceExhausted},
	undecided:         {"unavailable", lifetime.Limited, grpcstatus.Unavailable},
	tooManyFreeFrames: {"control_frames", lifetime.Limited, grpcstatus.ResourceExhausted},
	invalidFrame:      {"invalid_frame", lifetime.Limited, grpcstatus.Internal},
	callerBlocked:     {"blocked", lifetime.Blocked, grpcstatus.ResourceExhausted},
	slotLost:          {"slot_lost", lifetime.Stopped, grpcstatus.Unavailable},
	shuttingDown:      {"shutdown", lifetime.Stopped, grpcstatus.Unavailable},
	backendFailed:     {"backend", lifetime.Cut, grpcstatus.Unavailable},
}

// A streamEnd is what the client of a stream is told. It is also the error of a refused frame.
type streamEnd struct {
	cause   endCause
	close   frames.Close      // for a WebSocket
	text    string            // for a gRPC stream, unless headers have a status
	headers []response.Header // the policy's denial, if it has rendered one
	rule    string            // the rule that denied the message, or ""
}

func newStreamEnd(cause endCause, closeCode uint16, text string) *streamEnd {
	return &streamEnd{cause: cause, close: frames.NewClose(closeCode, text, 0), text: text}
}

var (
	endOfBlocked  = &streamEnd{cause: callerBlocked, close: frames.CloseForBlock(), text: middleware.ErrBlocked.Error()}
	endOfSlot     = newStreamEnd(slotLost, frames.TryAgainLater, "the stream's concurrency slot expired")
	endOfShutdown = newStreamEnd(shuttingDown, frames.ServiceRestart, "the server is shutting down")
	// 1014, Bad Gateway, would be more precise, but is newer than many clients. They reject unknown codes.
	endOfBackend = newStreamEnd(backendFailed, frames.ServiceRestart, "the connection to the API was lost")
	endOfUpload  = &streamEnd{cause: overLimit, text: middleware.ErrUploadLimited.Error()}
)

func (e *streamEnd) Error() string { return "the proxy ended the stream: " + endCauses[e.cause].word }

// isRefusal reports whether the cause is something that the client has sent.
func (e *streamEnd) isRefusal() bool { return endCauses[e.cause].ending == lifetime.Limited }

// endOfCanceled returns the end of a stream whose request is canceled, or nil if its client has left.
func endOfCanceled(request context.Context) *streamEnd {
	switch cause := context.Cause(request); {
	case errors.Is(cause, middleware.ErrBlocked):
		return endOfBlocked
	case errors.Is(cause, middleware.ErrPlaceLost):
		return endOfSlot
	case errors.Is(cause, errStopping):
		return endOfShutdown
	}
	return nil
}

// A stream is what a WebSocket and a gRPC call have in common.
type stream struct {
	proxy  *Proxy
	limits *messageLimits // nil unless its messages are counted
	end    atomic.Pointer[streamEnd]

	// waitsEnded is closed once no message may wait any longer.
	waitsEnded chan struct{}
	waitsOnce  sync.Once
}

func (s *stream) open(a *responseWriter, r *http.Request) {
	s.proxy = a.proxy
	if carriesMessages(r) && s.proxy.messageGate.LimitsMessages(a.call) {
		s.waitsEnded = make(chan struct{})
		s.limits = &messageLimits{stream: s}
		s.limits.messages = s.proxy.messageGate.OpenMessages(a.call, r.Header.Values, s.limits.startWaiting)
	}
}

// setEnd decides how the stream ends, and returns that. The first cause stands.
func (s *stream) setEnd(why *streamEnd) *streamEnd {
	if s.end.CompareAndSwap(nil, why) {
		s.proxy.messages.ends[why.cause].Add(1)
		s.proxy.log.Debug("ending a stream", "cause", endCauses[why.cause].word, "rule", why.rule, "reason", why.close.Reason)
		s.endWaits()
	}
	return s.end.Load()
}

func (s *stream) endWaits() {
	if s.limits != nil {
		s.waitsOnce.Do(func() { close(s.waitsEnded) })
	}
}

// record is called when the stream has ended, before its request does.
func (s *stream) record(a *responseWriter) {
	if s.limits != nil {
		s.endWaits()
		s.limits.record(a)
	}
	if why := s.end.Load(); why != nil {
		why.record(a)
	}
}

// record puts the cause into the request's record, and into its line of the access log.
func (e *streamEnd) record(a *responseWriter) {
	a.call.Interrupt(endCauses[e.cause].ending)
	if a.logged != nil {
		a.logged.line.EndCause, a.logged.line.EndRule = endCauses[e.cause].word, e.rule
	}
}
