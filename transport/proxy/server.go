package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	// readHeaderTimeout is how long a client may take to send its request headers.
	readHeaderTimeout = 10 * time.Second
	// clientIdleTimeout is how long an idle client connection is kept. Proxies and load balancers
	// keep theirs for up to an hour and must close first, because a POST could be in transit.
	clientIdleTimeout = 75 * time.Minute
	// maxHeaderBytes is the maximum size of the request headers. Larger ones get a 431.
	maxHeaderBytes = 64 << 10
)

// errStopping is the cancellation cause of requests that shutdown aborts.
var errStopping = errors.New("the proxy is shutting down")

// newServer returns the HTTP server of a proxy.
func (p *Proxy) newServer() *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	http2 := &http.HTTP2Config{
		MaxReceiveBufferPerConnection: http2ConnectionWindow,
		MaxReceiveBufferPerStream:     http2Window,
		MaxReadFrameSize:              http2FrameSize,
	}
	return &http.Server{
		Handler:           logPanics(p, p.log),
		Protocols:         protocols,
		HTTP2:             http2,
		ReadHeaderTimeout: readHeaderTimeout,
		IdleTimeout:       clientIdleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		// The memory budget pays for each field, so only the size of the headers is limited.
		MaxHeaderValueCount: maxHeaderBytes,
		BaseContext:         func(net.Listener) context.Context { return p.life },
		ConnState:           p.conns.state,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			from := connOf(c)
			if from != nil && from.tcp != nil {
				giveUpAfter(from.tcp, p.clientTimeout)
			}
			return context.WithValue(ctx, connKey{}, from)
		},
		ErrorLog: slog.NewLogLogger(p.log.Handler(), slog.LevelDebug),
	}
}

// Serve accepts connections on l until [Proxy.Shutdown], and then returns nil. It uses TLS unless
// settings is nil.
func (p *Proxy) Serve(l net.Listener, settings *tls.Config) error {
	in := &listener{Listener: l, conns: &p.conns, refuse: p.conns.refusals.Refuse}
	if settings != nil {
		in.refuse, in.isEncrypted = nil, true
	}
	from := net.Listener(in)
	p.accepting.Add(1)
	defer p.accepting.Add(-1)
	if !p.conns.Serves(in) {
		return l.Close()
	}
	defer p.conns.Served(in)
	if settings != nil {
		from = tls.NewListener(from, settings)
	}
	if err := p.server.Serve(from); !p.draining.Load() {
		return fmt.Errorf("serve the API on %s: %w", l.Addr(), err)
	}
	return nil
}

// Drain starts a graceful shutdown and blocks until ctx is done. Call [Proxy.Shutdown] next. While
// draining, the proxy still accepts connections, because a load balancer needs seconds to remove
// it, but closes each connection after its response.
func (p *Proxy) Drain(ctx context.Context) {
	p.draining.Store(true)
	<-ctx.Done()
}

// Finish stops accepting connections, rejects queued requests with 503, and waits for the requests and streams
// in flight, or returns the error of ctx. WebSockets rarely end on their own, so it waits for them only if ctx
// has a deadline. It aborts nothing.
func (p *Proxy) Finish(ctx context.Context) error {
	p.draining.Store(true)
	p.conns.CloseListeners()
	p.stopQueues()
	p.awaitListeners(ctx)
	_, hasDeadline := ctx.Deadline()
	return p.conns.wait(ctx, func(c *conn) bool { return c.busy() || (hasDeadline && c.isWebSocket()) })
}

// Shutdown is [Proxy.Finish], and then aborts whatever is still running. It returns an error if that
// includes a request other than a subscription, whose client reconnects.
func (p *Proxy) Shutdown(ctx context.Context) error {
	err := p.Finish(ctx)
	left := p.Unfinished()
	p.end(errStopping)
	closing, stop := context.WithTimeout(context.Background(), interruptTimeout)
	defer stop()
	// http.Server.Shutdown drops a request that it has just read, so it comes last.
	final, cancel := context.WithTimeout(context.Background(), abortGrace)
	defer cancel()
	_ = p.server.Shutdown(final)
	_ = p.conns.wait(final, func(*conn) bool { return true })
	_ = p.server.Close()
	_ = p.conns.wait(closing, (*conn).isWebSocket)
	p.awaitHandlers()
	p.Close()
	if err != nil && left > 0 {
		return fmt.Errorf("wait for proxied requests: %d were aborted: %w", left, err)
	}
	return nil
}

// awaitListeners waits for the connections that a closed listener still returns. Their clients have
// sent a request already.
func (p *Proxy) awaitListeners(ctx context.Context) {
	for p.accepting.Load() > 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
}

// awaitHandlers gives the aborted requests time to settle and to be recorded.
func (p *Proxy) awaitHandlers() {
	const poll = 5 * time.Millisecond
	for waited := time.Duration(0); p.running.Load() > 0 && waited < settleGrace; waited += poll {
		time.Sleep(poll)
	}
}

// settleGrace is how long aborted requests get after their connections are closed. It covers one settlement.
const settleGrace = 1500 * time.Millisecond

// abortGrace is how long aborted requests get to finish.
const abortGrace = 500 * time.Millisecond
