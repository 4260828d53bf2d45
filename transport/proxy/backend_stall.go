package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"sync/atomic"
)

// A backend may stop reading in the middle of an upload. The client is not to blame, so its own
// limit does not count. So an upload fails if its backend takes nothing more for
// Config.AnswerTimeout, and has not begun to answer.
//
// http.Transport's ResponseHeaderTimeout would not do. It begins when all is written, so it never
// ends such an upload. And a slow backend may still have megabytes to read then, which are in
// buffers.

// errUploadStalled is a timeout, as a late answer is.
var errUploadStalled = fmt.Errorf("the backend stopped reading the request body and did not respond: %w", os.ErrDeadlineExceeded)

// upload sends a request with a long body.
func (b *balancer) upload(t *http.Transport, r *http.Request, body *trackedBody) (*http.Response, error) {
	// it ends with the request's own, because the answer's body needs it
	ctx, giveUp := context.WithCancel(r.Context())
	var over atomic.Pointer[net.TCPConn]
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { over.Store(ownTCP(i.Conn)) }})
	late, unsent := false, 0
	body.stall = newStallTimer(b.responseTimeout, func() { late = true; giveUp() }, func() bool {
		before := unsent
		unsent = unsentBytes(over.Load()) // a single write may take long, because the buffers are large
		return unsent != before
	})
	resp, err := t.RoundTrip(r.WithContext(ctx))
	body.stall.disarm()
	if !late {
		return resp, err
	}
	if err == nil { // it came in the last moment, but its body cannot be read any more
		_ = resp.Body.Close()
	}
	return nil, errUploadStalled
}

// ownTCP returns the TCP connection if no other request uses it. Over HTTP/2 a backend holds back
// single uploads, and the bytes of others say nothing about this one.
func ownTCP(c net.Conn) *net.TCPConn {
	if t, ok := c.(*tls.Conn); ok && t.ConnectionState().NegotiatedProtocol != "h2" {
		c = t.NetConn()
	}
	tcp, _ := c.(*net.TCPConn)
	return tcp
}
