package proxy

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/internal/admission/machine"
	"github.com/stint-limiter/stint/transport/internal/frames"
	"github.com/stint-limiter/stint/transport/internal/sleep"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file applies the rules with `per: message` to what a client sends on a stream.
// messages_websocket.go and messages_grpc.go end the stream in its protocol. Both take the same steps:
//
//	a frame is refused ─► the backend responds to the earlier ones ─► its current frame ends ─► the client is told

const (
	// responseGrace is how long the backend may still respond to the messages before a refused one.
	// Many servers stop sending as soon as they learn that a stream ends.
	responseGrace = 500 * time.Millisecond
	// closeTimeout is how long the client and the backend then get to end the stream in order.
	closeTimeout = 5 * time.Second
	// hangUpPoll is how soon the proxy notices that the client of a waiting message has left.
	hangUpPoll = 250 * time.Millisecond
	// maxFreeFrames is how many control frames and empty fragments a WebSocket may send in a second.
	maxFreeFrames = 100
)

// A refusalCause says why a stream was ended.
type refusalCause uint8

const (
	overLimit refusalCause = iota
	undecided
	tooManyFreeFrames
	invalidFrame
	refusalCauses
)

// refusalWords are the names of the causes in metrics and logs.
var refusalWords = [refusalCauses]string{"limit", "unavailable", "control_frames", "invalid_frame"}

// A refusal is the error with which a frame ends its stream.
type refusal struct {
	cause   refusalCause
	close   frames.Close    // for a WebSocket
	text    string          // for a gRPC stream, unless headers have a status
	headers []policy.Header // the policy's denial, if it has rendered one
	rule    string          // the rule that denied the message, or ""
}

func (r *refusal) Error() string { return "the proxy ended the stream: " + refusalWords[r.cause] }

// messageCounters count the messages on all streams that rules may apply to.
type messageCounters struct {
	passed, delayed, denied atomic.Uint64
	refusals                [refusalCauses]atomic.Uint64
}

// A limitedStream is a WebSocket or a gRPC stream whose messages are counted. It is the frames.Judge
// of what the client sends.
type limitedStream struct {
	proxy    *Proxy
	messages *admission.Messages
	ctx      context.Context
	cancel   context.CancelFunc // closes the connection or stream to the backend

	client *conn // of a WebSocket; nil for gRPC, where the server watches the client

	waitingSince time.Time // of the current frame; zero unless it waits
	waitEnded    chan struct{}
	freeFrames   *rate.Limiter // nil until the first one
	// heldFrames is how many more free frames may have piled up while the proxy did not read.
	heldFrames float64
	passed     atomic.Int64 // messages
	refusal    atomic.Pointer[refusal]
}

// errStreamEnded is the error of a frame that arrives after its request has ended.
var errStreamEnded = errors.New("the stream has ended")

// forwardMessages is forward for a stream whose messages are counted.
func (p *Proxy) forwardMessages(w http.ResponseWriter, r *http.Request, a *responseWriter) {
	s := &limitedStream{proxy: p}
	s.ctx, s.cancel = context.WithCancel(context.WithValue(r.Context(), writerKey{}, a))
	s.messages = p.messageGate.OpenMessages(a.call, r.Header.Clone().Values, s.startWaiting)
	a.messages, r = s, r.WithContext(s.ctx)
	if r.Header["Upgrade"] == nil {
		a.grpc = newLimitedGRPC(s, r.Body)
		// A short body of known length would be read in full first, and a refusal would lose the earlier messages.
		r.Body, r.ContentLength = a.grpc, -1
	} else {
		s.client = a.client
	}
	defer s.end(a)
	p.relay(w, r)
}

// carriesMessages reports whether a request opens a WebSocket or a gRPC stream. Unlike isGRPC, it
// includes every request that a lenient backend might take for gRPC.
func carriesMessages(r *http.Request) bool {
	if r.Header["Upgrade"] != nil {
		return true // clean has removed all others
	}
	const grpc, web = "application/grpc", "application/grpc-web"
	for _, kind := range r.Header["Content-Type"] {
		if hasPrefixFold(kind, grpc) && !hasPrefixFold(kind, web) {
			return r.Body != nil && r.Body != http.NoBody
		}
	}
	return false
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// end is called when the stream has ended, before its request does.
func (s *limitedStream) end(a *responseWriter) {
	s.cancel()
	s.messages.Close()
	why := s.refusal.Load()
	if a.logged != nil {
		a.logged.line.Messages = s.passed.Load()
	}
	if why == nil {
		return
	}
	a.call.Interrupt(lifetime.Limited)
	if a.grpc != nil {
		a.grpc.setTrailer(a.Header(), why)
	}
	if a.logged != nil {
		a.logged.line.EndCause, a.logged.line.EndRule = refusalWords[why.cause], why.rule
	}
}

// Admit implements frames.Judge.
func (s *limitedStream) Admit(f frames.Frame, mayWait bool) error {
	if f.Kind == frames.Control || (f.Kind == frames.Fragment && f.Size == 0) {
		return s.admitFree()
	}
	if s.ctx.Err() != nil {
		return errStreamEnded
	}
	c, count := s.messages.Decide(f.Size, f.Kind == frames.Fragment, mayWait), &s.proxy.messages
	defer s.stopWaiting()
	switch {
	case c != nil && c.Waited == machine.WaitCanceled && !mayWait:
		return frames.ErrMustWait
	case c == nil || c.Waited == machine.WaitCanceled:
		return errStreamEnded
	case !c.Allowed:
		count.denied.Add(1)
		return s.refuse(refusalOf(c))
	case f.Kind == frames.Fragment:
		return nil
	case c.Waited == machine.WaitAllowed:
		count.delayed.Add(1)
	default:
		count.passed.Add(1)
	}
	s.passed.Add(1)
	return nil
}

// startWaiting is called when a frame is about to wait. It returns a channel that ends the wait.
func (s *limitedStream) startWaiting() <-chan struct{} {
	s.waitingSince, s.waitEnded = time.Now(), make(chan struct{})
	if s.client != nil {
		s.client.owesClose.Store(true)
		if s.client.tcp != nil {
			go s.watchClient(s.waitEnded)
		}
	}
	return s.ctx.Done()
}

// watchClient ends the stream if its client leaves during a wait. Nothing else would notice, because
// the connection is not read, and the client would keep its concurrency slots and spend its quota.
func (s *limitedStream) watchClient(waitEnded <-chan struct{}) {
	poll := time.NewTicker(hangUpPoll)
	defer poll.Stop()
	for !hasHungUp(s.client.tcp) {
		select {
		case <-poll.C:
		case <-waitEnded:
			return
		}
	}
	s.cancel()
}

func (s *limitedStream) stopWaiting() {
	if s.waitingSince.IsZero() {
		return
	}
	s.heldFrames += maxFreeFrames * time.Since(s.waitingSince).Seconds()
	s.waitingSince = time.Time{}
	close(s.waitEnded)
	if s.client != nil && s.refusal.Load() == nil {
		s.client.owesClose.Store(false)
	}
}

// admitFree admits a frame that no rule counts. An empty fragment is one too: otherwise it would be
// the way to keep the backend busy for free.
func (s *limitedStream) admitFree() error {
	if s.freeFrames == nil {
		s.freeFrames = rate.NewLimiter(maxFreeFrames, maxFreeFrames)
	}
	switch {
	case s.freeFrames.Allow():
		return nil
	case s.heldFrames >= 1:
		s.heldFrames--
		return nil
	case !s.messages.IsEnforced():
		return nil
	}
	return s.refuse(&refusal{cause: tooManyFreeFrames, close: frames.NewClose(frames.PolicyViolation, "too many control frames or empty fragments", 0)})
}

// Invalid implements frames.Judge. Under shadow rules alone, the backend judges the frame as before.
func (s *limitedStream) Invalid(v frames.Violation) error {
	if !s.messages.IsEnforced() {
		return nil
	}
	return s.refuse(&refusal{cause: invalidFrame, close: frames.NewClose(frames.ProtocolError, string(v), 0), text: string(v)})
}

func refusalOf(c *admission.Call) *refusal {
	why := &refusal{cause: overLimit, close: frames.CloseFor(c.Decision, c.By), text: "rate limit exceeded", headers: c.Headers}
	if c.By != nil {
		why.rule = c.By.Rule
	} else {
		why.cause, why.text = undecided, "the rate limiter is temporarily unavailable"
	}
	return why
}

func (s *limitedStream) refuse(why *refusal) error {
	s.refusal.Store(why)
	if s.client != nil {
		s.client.owesClose.Store(true)
	}
	s.proxy.messages.refusals[why.cause].Add(1)
	s.proxy.log.Debug("ending a stream", "cause", refusalWords[why.cause], "rule", why.rule, "reason", why.close.Reason)
	return why
}

// awaitResponses gives the backend time to respond to the messages that have passed. It also makes
// sure that the stream ends, whatever the client and the backend do.
func (s *limitedStream) awaitResponses() {
	late := time.AfterFunc(responseGrace+closeTimeout, s.cancel)
	context.AfterFunc(s.ctx, func() { late.Stop() })
	if s.passed.Load() > 0 {
		_ = sleep.For(s.ctx, responseGrace) // it ends early with the stream
	}
}
