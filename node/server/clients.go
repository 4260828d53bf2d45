package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/protocol/resp"
	"github.com/stint-limiter/stint/transport/proxy"
	"github.com/stint-limiter/stint/transport/server/grpcserver"
	"github.com/stint-limiter/stint/transport/server/httpserver"
)

const (
	// lastResponseWait is how long keep-alive connections are served when there is no drain. Otherwise
	// a client that sends a request just as its idle connection closes would not know whether it was
	// counted.
	lastResponseWait = 500 * time.Millisecond
	// closeStreamsTime is enough to settle the requests of Envoy's streams, and for Envoy to learn that they are closed.
	closeStreamsTime = time.Second
)

// clientPorts has the servers that clients call, and ends their requests when the node stops.
type clientPorts struct {
	c     *Config
	doors *doorSet
	tasks *wait.Tasks
	log   *slog.Logger

	checks *httpserver.Server // nil with Config.NoNetwork
	resp   *resp.Server       // nil without Config.RESP
	proxy  *proxy.Proxy       // nil without Config.Proxy
	grpc   *grpcserver.Server // nil without Config.GRPC
}

// forgetTokens makes open connections prove their tokens again.
func (p *clientPorts) forgetTokens() {
	if p.checks != nil {
		p.checks.Forget()
	}
	if p.resp != nil {
		p.resp.Forget()
	}
}

// proxyStats returns the counters of the proxy, or nil without one.
func (p *clientPorts) proxyStats() *proxy.Stats {
	if p.proxy == nil {
		return nil
	}
	stats := p.proxy.Stats()
	return &stats
}

// finish serves clients until the drain is over, and waits for the requests in flight. Until it
// returns, the node keeps deciding for its partitions. Then the peers learn that it is leaving and
// take them over; until they have, their checks get the response `moved`.
func (p *clientPorts) finish(stop *lifecycle.Shutdown) error {
	ctx, cancel := context.WithDeadline(stop.Context(), stop.Deadline().Add(-p.c.handoffTime()))
	defer cancel()
	var others sync.WaitGroup
	others.Go(func() { p.finishProxy(ctx, stop.Drain) })
	p.drainChecks(ctx, stop.Drain)
	if p.grpc != nil {
		others.Go(func() { _ = p.grpc.Finish(ctx) }) // cutGRPC reports what is left
	}
	p.doors.finishTickets(ctx)
	var respErr error
	if p.resp != nil {
		others.Go(func() { respErr = p.resp.Shutdown(ctx) })
	}
	checksErr := p.checks.Shutdown(ctx)
	others.Wait()
	return errors.Join(checksErr, respErr)
}

// drainChecks serves clients for the drain period, and tells each to close its connection. With a
// period of 0, it waits briefly and only for open connections.
func (p *clientPorts) drainChecks(ctx context.Context, drain time.Duration) {
	if drain > 0 {
		ctx, cancel := context.WithTimeout(ctx, drain)
		defer cancel()
		p.checks.Drain(ctx)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(lastResponseWait, p.c.LeaveTimeout/5))
	defer cancel()
	p.tasks.Go(func() {
		wait.Until(ctx, 10*time.Millisecond, func() bool { return p.checks.Stats().Connections == 0 })
		cancel()
	})
	p.checks.Drain(ctx)
}

// finishProxy keeps serving for the drain period, and then waits for the requests in flight until ctx is done.
func (p *clientPorts) finishProxy(ctx context.Context, drain time.Duration) {
	if p.proxy == nil {
		return
	}
	draining, cancel := context.WithTimeout(ctx, max(drain, min(lastResponseWait, p.c.LeaveTimeout/5)))
	defer cancel()
	p.proxy.Drain(draining)
	_ = p.proxy.Finish(ctx) // cutProxy reports what is left
}

// unfinished returns the number of requests that are worth waiting for. Call it only after finish,
// because it closes Envoy's other streams.
func (p *clientPorts) unfinished() (n int) {
	if p.proxy != nil {
		n = p.proxy.Unfinished()
	}
	return n + p.envoyRequests()
}

// unrecorded returns how many of those requests are not in the usage history. It first records those that it can.
func (p *clientPorts) unrecorded() (n int) {
	if p.proxy != nil {
		p.proxy.RecordWaiting()
		n = p.proxy.Unrecorded()
	}
	return n + p.envoyRequests()
}

// unsettled returns how many of them may still change a counter.
func (p *clientPorts) unsettled() (n int) {
	if p.proxy != nil {
		n = p.proxy.Unsettled()
	}
	return n + p.envoyRequests()
}

func (p *clientPorts) envoyRequests() int {
	if p.grpc == nil {
		return 0
	}
	return p.doors.proc.CloseSettledStreams()
}

// cut ends what is left of the proxy's requests and of the gRPC calls. In the grace period, the last
// bytes of finished responses are sent.
func (p *clientPorts) cut(grace time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	var proxyErr error
	var both sync.WaitGroup
	both.Go(func() { proxyErr = p.cutProxy(ctx) })
	grpcErr := p.cutGRPC()
	both.Wait()
	return errors.Join(proxyErr, grpcErr)
}

// cutProxy cuts the requests that still run when ctx is done.
func (p *clientPorts) cutProxy(ctx context.Context) error {
	if p.proxy == nil {
		return nil
	}
	err := p.proxy.Shutdown(ctx)
	if err != nil {
		p.log.Warn("shutdown has cut running requests", "error", err,
			"hint", "they cost what they have delivered; to wait longer, set --leave-timeout above the longest response")
	}
	return err
}

// cutGRPC ends the calls that are left. It closes Envoy's streams first, which lets their requests go on.
func (p *clientPorts) cutGRPC() error {
	if p.grpc == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), min(closeStreamsTime, p.c.handoffTime()/8))
	defer cancel()
	p.doors.proc.CloseStreams()
	return p.grpc.Shutdown(ctx)
}
