package httpserver

import (
	"bytes"
	"net/netip"
	"time"
	"unsafe"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
)

// fasthttp allocates memory for a body as soon as the header has named its length. So a thousand
// connections that promise 1 MiB each and send nothing would use a gigabyte. Therefore all bodies
// over smallBody share a budget. If it is used up, slow bodies are evicted, or else the answer is 503.
// Single checks, and batches of a hundred, are smaller and need no budget.

// smallBody is the largest body that needs no budget: about 150 checks.
const smallBody = 16 << 10

// errBodyBudget is the answer if the budget is used up.
var errBodyBudget = &transport.Problem{Status: fasthttp.StatusServiceUnavailable, Detail: "too many concurrent large requests; retry, or send smaller batches", Check: -1}

// A bodyReservation is what the present request of a connection holds of that budget, from the arrival of
// its header until its answer was sent or it has failed.
type bodyReservation struct {
	transfer budget.Transfer
	held     bool               // transfer has begun
	arriving bool               // the body is not complete yet
	screened bool               // Config.Screen has written the response
	refused  *transport.Problem // why the body is not read; nil: it is
	// head is a copy of a head that names no length. fasthttp clears its own when such a body turns
	// out to be too long.
	head *fasthttp.RequestHeader
}

// contextOf returns the request of a header that fasthttp has passed to HeaderReceived. That hook
// gets no other way to the connection, and its header is always a field of the RequestCtx.
func contextOf(h *fasthttp.RequestHeader) *fasthttp.RequestCtx {
	const offset = unsafe.Offsetof(fasthttp.RequestCtx{}.Request) + unsafe.Offsetof(fasthttp.Request{}.Header)
	return (*fasthttp.RequestCtx)(unsafe.Add(unsafe.Pointer(h), -int(offset)))
}

// connFor returns the connection of a request, or a stand-in if it is not from a listener.
func (s *Server) connFor(ctx *fasthttp.RequestCtx) *conn {
	if c := connOf(ctx.Conn()); c != nil {
		return c
	}
	return &conn{Conn: ctx.Conn(), server: s}
}

// maxBodySize returns how long the body of a request may be. Below some routes it is that of a proxy's
// client.
func (s *Server) maxBodySize(h *fasthttp.RequestHeader) int {
	if h.ContentLength() > transport.MaxRequest && s.isForwardAuth(h) {
		return max(s.config.MaxBody, transport.MaxRequest)
	}
	return transport.MaxRequest
}

// isForwardAuth reports whether a request is a proxy's question about one of its client, so that
// the body is the client's.
func (s *Server) isForwardAuth(h *fasthttp.RequestHeader) bool {
	for route := range s.config.Below {
		if bytes.HasPrefix(h.RequestURI(), []byte(route)) {
			return true
		}
	}
	return false
}

// bytesToReserve returns the bytes that a request must claim for its body, or 0 if it needs no claim. A body
// over the limit needs none, because it is refused before memory is allocated.
func (s *Server) bytesToReserve(h *fasthttp.RequestHeader) int {
	n := h.ContentLength()
	if n == -1 { // chunked, so the length is unknown
		n = transport.MaxRequest
	}
	if n <= smallBody || n > s.maxBodySize(h) {
		return 0
	}
	return n
}

// reserveBody claims memory for a request whose header has arrived. If there is none left, the request may
// only have a small body.
func (s *Server) reserveBody(h *fasthttp.RequestHeader) (config fasthttp.RequestConfig) {
	n := s.bytesToReserve(h)
	if n == 0 {
		return config
	}
	ctx := contextOf(h)
	c := s.connFor(ctx)
	c.body.release()
	c.body.refused = s.refusalOfLarge(h)
	if c.body.refused == nil && s.screens(ctx) {
		c.body.screened = true
		config.MaxRequestBodySize = smallBody
		return config
	}
	if c.body.refused == nil && !c.takeBody(door.Peer(ctx), n) {
		c.body.refused = errBodyBudget
	}
	switch {
	case c.body.refused != nil:
		config.MaxRequestBodySize = smallBody
	case n > transport.MaxRequest:
		config.MaxRequestBodySize = n
	case h.ContentLength() == -1 && s.isForwardAuth(h):
		c.body.head = new(fasthttp.RequestHeader)
		h.CopyTo(c.body.head)
	}
	return config
}

// screens reports whether Config.Screen has answered a request. While there is plenty of memory,
// reading a body of moderate size is cheaper than closing a proxy's connection.
func (s *Server) screens(ctx *fasthttp.RequestCtx) (screened bool) {
	h, memory := &ctx.Request.Header, s.config.Bodies.Stats()
	length := int64(h.ContentLength())
	cheap := length <= smallBody || (length <= transport.MaxRequest && memory.Used+length <= memory.Most/2)
	if s.config.Screen == nil || cheap || !s.isForwardAuth(h) {
		return false
	}
	defer func() {
		if p := recover(); p != nil {
			door.Refuse(ctx, s.reportPanic(ctx.Path(), p))
			screened = true
		}
	}()
	return s.config.Screen(ctx)
}

// takeBody claims memory for a body of n bytes, and returns false if there is no room for it.
func (c *conn) takeBody(peer netip.Addr, n int) bool {
	t := &c.body.transfer
	t.Begin(c.server.config.Bodies, peer, func() bool { return c.Conn.SetReadDeadline(longAgo) == nil })
	if !t.Take(int64(n)) {
		return false
	}
	t.Await()
	c.body.held, c.body.arriving = true, true
	return true
}

// arrived records that the whole body has arrived, so it cannot be evicted.
func (c *bodyReservation) arrived() {
	if c.arriving {
		c.arriving = false
		c.transfer.Pause()
	}
}

func (c *bodyReservation) evicted() bool { return c.arriving && c.transfer.Evicted() }

func (c *bodyReservation) release() {
	if c.held {
		c.transfer.End()
	}
	c.held = false
	c.arriving = false
	c.screened = false
	c.refused, c.head = nil, nil
}

// takeWork takes the memory to decide a request. A small one gets it from any unfinished body.
func (s *Server) takeWork(ctx *fasthttp.RequestCtx, work int64) bool {
	if len(ctx.Request.Body()) <= smallBody {
		return s.config.Bodies.TakeFirst(work, workWait)
	}
	return s.config.Bodies.TakeFor(door.Peer(ctx), work, workWait)
}

// workWait is how long a request waits for the memory to decide it.
const workWait = 20 * time.Millisecond

// workingMemory returns how much memory it takes to decide the checks of a body, and to keep the answer
// until the client has read it. It is a multiple of the body. Single checks need none that counts.
func workingMemory(body int) int64 {
	const free, times, most = 4 << 10, 12, 512 << 10
	if body <= free {
		return 0
	}
	return min(int64(body)*times, most)
}
