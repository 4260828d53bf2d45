package httpserver

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/server/httpcall"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// handle passes a request to its door.
func (s *Server) handle(ctx *fasthttp.RequestCtx) {
	c := s.connFor(ctx)
	c.body.arrived()
	// fasthttp does not recover panics. One request must not take down the process, and with it the
	// node's partitions.
	defer func() {
		if p := recover(); p != nil {
			httpcall.Refuse(ctx, s.reportPanic(ctx.Path(), p))
			ctx.SetConnectionClose()
		}
	}()
	c.ctx = ctx
	work := workingMemory(len(ctx.Request.Body()))
	if work > 0 {
		s.scheduler.Wait()
	}
	if s.takeWork(ctx, work) {
		c.work = work
	} else {
		httpcall.Refuse(ctx, s.refusalForMemory(&ctx.Request.Header))
		return
	}
	c.guardVersion = s.guardVersion.Load()
	name, to := s.route(ctx.Path(), &ctx.Request.Header)
	no := s.refusal(name, to, &ctx.Request.Header)
	if no == nil && c.isOutsider {
		no = s.config.Outsiders.RefuseOutsider(string(name))
	}
	if no != nil {
		if to != nil && s.config.Unauthorized != nil {
			s.config.Unauthorized(string(name), httpcall.Peer(ctx), no)
		}
		refuse(ctx, no)
	} else {
		to(ctx)
	}
	if c.isLast() {
		ctx.SetConnectionClose()
	} else if s.keepAlive != "" && !ctx.Response.ConnectionClose() && wantsKeepAlive(&ctx.Request.Header) {
		ctx.Response.Header.SetCanonical(connectionName, keepAliveOption)
		ctx.Response.Header.SetCanonical(keepAliveName, s.keepAliveFor)
	}
}

// route returns the name of a request's route, and its handler, or nil if there is none.
func (s *Server) route(path []byte, h *fasthttp.RequestHeader) (name []byte, to fasthttp.RequestHandler) {
	target := h.RequestURI()
	for route, to := range s.config.Below {
		if n := len(route); len(target) > n && (target[n] == '/' || target[n] == ';') && string(target[:n]) == route {
			return target[:n], to
		}
	}
	return path, s.config.Routes[string(path)]
}

// refusal returns the error response for a request that has no route or that the guard rejects, or
// else nil.
func (s *Server) refusal(name []byte, to fasthttp.RequestHandler, h *fasthttp.RequestHeader) *transport.Problem {
	if to == nil {
		s.notFound.Add(1)
		return &transport.Problem{
			Status: fasthttp.StatusNotFound,
			Detail: "no route for " + door.Quote(name) + "; known: " + s.routeList,
			Check:  -1,
		}
	}
	if s.config.Guard == nil {
		return nil
	}
	return s.config.Guard(name, h)
}

// refuse writes an error response, with a WWW-Authenticate header for a 401.
func refuse(ctx *fasthttp.RequestCtx, no *transport.Problem) {
	httpcall.Refuse(ctx, no)
	if no.Status == fasthttp.StatusUnauthorized {
		ctx.Response.Header.Set(fasthttp.HeaderWWWAuthenticate, "Bearer")
	}
}

var (
	connectionName  = []byte(fasthttp.HeaderConnection)
	keepAliveName   = []byte(fasthttp.HeaderKeepAlive)
	keepAliveOption = []byte("keep-alive")
)

// reportPanic counts and logs a panic, and returns the error response.
func (s *Server) reportPanic(path []byte, p any) *transport.Problem {
	s.panics.Add(1)
	s.config.Log.Error("panic while serving a request; please report this bug",
		"path", string(path), "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
	return &transport.Problem{
		Status: fasthttp.StatusInternalServerError,
		Detail: "internal error; the node's log has the details",
		Check:  -1,
	}
}

// malformedRequest responds to a request that could not be read. fasthttp then closes the connection.
func (s *Server) malformedRequest(ctx *fasthttp.RequestCtx, err error) {
	tooLarge := errors.Is(err, fasthttp.ErrBodyTooLarge)
	claim := &s.connFor(ctx).body
	if claim.screened {
		claim.release()
		return
	}
	if tooLarge && claim.head != nil {
		claim.head.CopyTo(&ctx.Request.Header)
	}
	refused, evicted := claim.refused, claim.evicted()
	claim.release()
	if refused == nil && tooLarge && s.isForwardAuth(&ctx.Request.Header) {
		s.handle(ctx) // a proxy's client may send any body size; only the policy may reject it
		return
	}
	s.malformed.Add(1)
	p := transport.Problem{Status: fasthttp.StatusBadRequest, Detail: "not an HTTP request", Check: -1}
	var small *fasthttp.ErrSmallBuffer
	switch {
	case refused != nil && tooLarge:
		p = *refused
	case tooLarge:
		p.Status = fasthttp.StatusRequestEntityTooLarge
		maxSize := s.maxBodySize(&ctx.Request.Header)
		p.Detail = fmt.Sprintf("the body exceeds %d bytes", maxSize)
		if maxSize == transport.MaxRequest {
			p.Detail += "; send the checks in several requests"
		}
	case evicted:
		p = budget.Evicted
	case errors.As(err, &small):
		p.Status = fasthttp.StatusRequestHeaderFieldsTooLarge
		p.Detail = fmt.Sprintf("the headers exceed %d bytes", MaxHeader)
	case socket.IsTimeout(err):
		p.Status = fasthttp.StatusRequestTimeout
		p.Detail = "timed out reading the request"
	}
	refuse(ctx, &p)
}

// A logger receives fasthttp's log messages. They are logged at debug level, because any port
// scanner causes many.
type logger struct{ log *slog.Logger }

func (l logger) Printf(format string, args ...any) {
	for i, a := range args {
		if err, ok := a.(error); ok {
			args[i] = withoutQuotes(err)
		}
	}
	l.log.Debug("connection error", "error", strings.TrimSpace(fmt.Sprintf(format, args...)))
}

// withoutQuotes returns an error's text up to the first quotation mark. fasthttp quotes client
// input, which may contain a secret.
func withoutQuotes(err error) string {
	text, _, quotes := strings.Cut(err.Error(), `"`)
	if quotes {
		text += "…"
	}
	return text
}
