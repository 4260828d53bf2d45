// Package httpcall has what the handlers of package httpserver need of their request and its connection.
package httpcall

import (
	"net/netip"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
)

// Refuse discards anything written to the response and responds with p.
func Refuse(ctx *fasthttp.RequestCtx, p *transport.Problem) {
	r := &ctx.Response
	r.Reset()
	r.SetStatusCode(p.Status)
	r.Header.SetContentType(transport.ProblemType)
	if p.Status == fasthttp.StatusServiceUnavailable || p.Status == fasthttp.StatusTooManyRequests {
		r.Header.Set(fasthttp.HeaderRetryAfter, "1")
	}
	r.SetBodyRaw(p.AppendJSON(nil))
}

// Peer returns the remote IP address of the connection, or the zero Addr if it has none.
func Peer(ctx *fasthttp.RequestCtx) netip.Addr {
	if a, ok := ctx.RemoteAddr().(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// HeaderOf returns the headers of a request, for a Tracer.
func HeaderOf(ctx *fasthttp.RequestCtx) func(name string) string {
	return func(name string) string { return string(ctx.Request.Header.Peek(name)) }
}

// HasGivenUp reports whether the client of a connection of package httpserver has left after waiting for a response. Its
// request must then spend nothing. conn may be nil.
func HasGivenUp(conn any) bool {
	client, ok := conn.(interface{ HasGivenUp() bool })
	return ok && client.HasGivenUp()
}

// Waited returns how long ago the request on such a connection has arrived, or 0 if that is not known.
func Waited(conn any) time.Duration {
	if client, ok := conn.(interface{ Waited() time.Duration }); ok {
		return client.Waited()
	}
	return 0
}

// A Client is the other end of a connection.
type Client interface {
	HasClientLeft() bool
}

// A Watcher learns when a response is written.
type Watcher interface {
	// Wrote follows each write of the response, until it returns true. It gets what the connection's Watch has got.
	Wrote(client Client, checks int, since time.Time) (isDone bool)
}
