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

// A backend may stop reading in the middle of an upload. That is not the client's fault, so
// Config.ClientTimeout does not apply. The upload fails instead if the backend neither reads nor
// responds for Config.AnswerTimeout.
//
// http.Transport's ResponseHeaderTimeout cannot do this. It starts only after the whole request is
// written, so it never fires for such an upload. And at that point, a slow backend may still have
// megabytes of buffered data to read.

// errUploadStalled counts as a response timeout.
var errUploadStalled = fmt.Errorf("the backend stopped reading the request body and did not respond: %w", os.ErrDeadlineExceeded)

// upload sends a request with a long body.
func (b *balancer) upload(t *http.Transport, r *http.Request, body *trackedBody) (*http.Response, error) {
	// ctx is not canceled on return, because the response body needs it. It ends with the request's.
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
		return cancelOnClose(resp, giveUp), err
	}
	if err == nil { // the response raced with the timeout, and its body is no longer readable
		_ = resp.Body.Close()
	}
	return nil, errUploadStalled
}

// ownTCP returns the TCP connection if no other request shares it. Over HTTP/2, flow control is per
// stream, so the connection's progress says nothing about one upload.
func ownTCP(c net.Conn) *net.TCPConn {
	if metered, ok := c.(*meteredConn); ok {
		c = metered.Conn
	}
	if t, ok := c.(*tls.Conn); ok && t.ConnectionState().NegotiatedProtocol != "h2" {
		c = t.NetConn()
	}
	tcp, _ := c.(*net.TCPConn)
	return tcp
}
