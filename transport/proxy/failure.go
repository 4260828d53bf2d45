package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// statusClientGone is the status of a request whose client disconnected before the response. Only
// the access log and the `outcomes` of rules see it.
const statusClientGone = 499

// errResponseTimeout wraps the error of a backend that did not start to respond in time.
var errResponseTimeout = errors.New("timed out waiting for the response")

// fail writes the error response for a request that no backend served.
func (p *Proxy) fail(w http.ResponseWriter, r *http.Request, err error) {
	a := unwrapWriter(w)
	a.call.Interrupt(a.endingOf(r, err))
	if a.upload != nil && a.upload.timedOut.Load() {
		if a.writeStall == nil {
			w.Header().Set("Connection", "close") // the rest of the upload may still come
		}
		late := transport.Problem{
			Status: http.StatusRequestTimeout,
			Detail: fmt.Sprintf("timed out reading the request body: no data for %v", p.clientTimeout),
			Check:  -1,
		}
		if a.upload.evicted.Load() {
			late = budget.Evicted
		}
		late.Respond(w)
		return
	}
	if why := endOfCanceled(r.Context()); why != nil && isGRPC(r) {
		why.respond(w)
		return
	}
	problemOf(r, err).Respond(w)
}

// endingOf returns how a request ends that no backend has served.
func (a *responseWriter) endingOf(r *http.Request, err error) lifetime.Ending {
	cause := context.Cause(r.Context())
	isUploadCut := errors.As(err, new(*readError)) || (a.upload != nil && a.upload.timedOut.Load())
	switch {
	case errors.As(err, new(unsentError)):
		return lifetime.NotForwarded
	case errors.Is(cause, middleware.ErrPlaceLost), errors.Is(cause, errStopping):
		return lifetime.Stopped
	case isBlocked(r):
		return lifetime.Blocked
	case errors.Is(err, middleware.ErrUploadLimited):
		return lifetime.Limited
	case cause != nil, isUploadCut, errors.Is(err, request.ErrContradiction):
		return lifetime.Abandoned
	}
	return lifetime.Cut
}

func isBlocked(r *http.Request) bool {
	return errors.Is(context.Cause(r.Context()), middleware.ErrBlocked)
}

// problemOf returns the client's response for an error. It reveals no backend addresses, but names
// the log message under which an operator finds them.
func problemOf(r *http.Request, err error) *transport.Problem {
	problem := func(status int, format string, args ...any) *transport.Problem {
		return &transport.Problem{Status: status, Detail: fmt.Sprintf(format, args...), Check: -1}
	}
	// A 503 or a 429 has Retry-After, and clients take it to mean that nothing was done.
	isSafeToRetry := isIdempotent(r.Method) || errors.As(err, new(unsentError))
	gaveUp := func(why string) *transport.Problem {
		if isSafeToRetry {
			return problem(http.StatusServiceUnavailable, "%s; retry the request", why)
		}
		return problem(http.StatusBadGateway, "%s; the API may have carried out the request", why)
	}
	var read *readError
	switch {
	case errors.Is(context.Cause(r.Context()), middleware.ErrPlaceLost):
		return gaveUp("the request's concurrency slot expired")
	case errors.Is(context.Cause(r.Context()), errStopping):
		return gaveUp("the server is shutting down")
	case isBlocked(r) && isSafeToRetry:
		return problem(http.StatusTooManyRequests, "%v", middleware.ErrBlocked)
	case isBlocked(r):
		return problem(http.StatusForbidden, "%v; the API may have carried out the request", middleware.ErrBlocked)
	case r.Context().Err() != nil:
		return problem(statusClientGone, "the client closed the request")
	case errors.Is(err, request.ErrContradiction):
		return problem(http.StatusBadRequest, "%v", request.ErrContradiction)
	case errors.Is(err, middleware.ErrUploadLimited):
		return problem(http.StatusTooManyRequests, "%v", middleware.ErrUploadLimited)
	case errors.As(err, &read):
		return problem(http.StatusBadRequest, "the request body is incomplete")
	case errors.Is(err, errNoHeadMemory):
		return gaveUp("too many concurrent responses with large headers")
	case errors.Is(err, errResponseTimeout):
		return problem(http.StatusGatewayTimeout, "the API did not respond in time. Operators: search the proxy's log for %q", logFailed)
	case notConnected(err):
		return problem(http.StatusServiceUnavailable, "the API is unreachable. Operators: search the proxy's log for %q", logDown)
	}
	return problem(http.StatusBadGateway,
		"the response of the API is missing, incomplete or invalid. Operators: search the proxy's log for %q",
		logFailed)
}

// notConnected reports whether an error occurred while connecting, so that the backend has not seen
// the request.
func notConnected(err error) bool {
	var op *net.OpError
	var handshake *handshakeError
	return errors.As(err, &handshake) || (errors.As(err, &op) && op.Op == "dial")
}

// isResponseTimeout reports whether a backend did not respond in time. ETIMEDOUT is excluded: it
// means that the remote host is unreachable.
func isResponseTimeout(err error) bool {
	return socket.IsTimeout(err) && !errors.Is(err, syscall.ETIMEDOUT)
}

// An unsentError says that no backend has seen the request, because every attempt failed to connect.
type unsentError struct{ error }

func (e unsentError) Unwrap() error { return e.error }

// A lostError says that a connection to a backend was dead. A new one may work.
type lostError struct{ error }

func (e lostError) Unwrap() error { return e.error }
