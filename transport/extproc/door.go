package extproc

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	proc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/grpcserver"
	"github.com/stint-limiter/stint/transport/internal/gate"
	"github.com/stint-limiter/stint/transport/policy"
)

// Config configures a [Door]. Requests is the budget of the gRPC port's calls, and the Door sets Stopping.
type Config = door.Config

// A Door implements envoy.service.ext_proc.v3.ExternalProcessor. It is safe for concurrent use.
type Door struct {
	proc.UnimplementedExternalProcessorServer

	// Missing is as in package envoy. Set it before serving.
	Missing func(policy string) bool

	gate  *gate.Gate
	calls *budget.Share
	// streams counts those that outlast their first answer. Its size follows what calls has room for.
	streams     *budget.Share
	stopping    chan struct{} // closed by CloseStreams
	warnAddress rate.Sometimes

	mu   sync.Mutex
	held map[*exchange]struct{} // nil once stopping is closed
}

// ReservedCalls is how much of the port's budget of calls the open streams leave for the decisions of other
// requests. Envoy would let those pass. An open stream takes two calls, because it keeps its request's plans.
const ReservedCalls = 64

// New returns a Door. It panics if c.Checker is nil.
func New(c Config) *Door {
	d := &Door{stopping: make(chan struct{}), held: map[*exchange]struct{}{}, warnAddress: rate.Sometimes{Interval: time.Minute}}
	c = c.Filled()
	d.calls, d.streams = c.Requests, budget.NewShare("grpc", "streams", 0, c.Log)
	c.Stopping = d.stopping
	c.MaxBody = cmp.Or(c.MaxBody, policy.DefaultMaxBody)
	d.gate = gate.NewSettling(c, bucket.RenewedByNode)
	return d
}

// Register implements grpcserver.Service.
func (d *Door) Register(r grpc.ServiceRegistrar) { proc.RegisterExternalProcessorServer(r, d) }

// MaxMessage implements grpcserver.LongService.
func (d *Door) MaxMessage() int64 { return d.gate.MaxBody + transport.MaxRequest }

// ServeStream implements grpcserver.StreamService.
func (d *Door) ServeStream(s *grpcserver.Stream) error {
	x := &exchange{door: d, stream: s}
	defer x.finish()
	return x.serve()
}

// Streams returns the budget of the requests that keep their streams open.
func (d *Door) Streams() *budget.Share { return d.streams }

// Stats returns the counters of the verdicts.
func (d *Door) Stats() door.Stats { return d.gate.Count.Stats() }

// hold lets a stream stay open. It returns false if the budget is exhausted or the node stops.
func (d *Door) hold(x *exchange) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, isHeld := d.held[x]; isHeld {
		return true
	}
	if d.held == nil {
		return false
	}
	size := int64(len(d.held))
	if d.calls.Has(ReservedCalls+1) && d.calls.TryTake(1) {
		size++
	}
	d.streams.Resize(size)
	if !d.streams.Take(1) { // this reports the refusal
		return false
	}
	d.held[x], x.wasHeld = struct{}{}, true
	return true
}

func (d *Door) letGo(x *exchange) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.held, x)
	d.streams.Give(1)
	d.calls.Give(1)
}

func (d *Door) isStopping() bool {
	select {
	case <-d.stopping:
		return true
	default:
		return false
	}
}

// CloseStreams is for a node that can wait no longer for its streams. Envoy serves their requests without it.
// Call it once.
func (d *Door) CloseStreams() {
	d.mu.Lock()
	open := slices.Collect(maps.Keys(d.held))
	d.held = nil
	close(d.stopping)
	d.mu.Unlock()
	if len(open) > 0 {
		d.gate.Log.Warn("stopping before requests through Envoy have ended", "requests", len(open),
			"hint", "they go on, but cost what they have reserved, and usage reports have a gap; raise --leave-timeout above the longest response")
	}
	var all sync.WaitGroup
	for _, x := range open {
		all.Go(x.stop)
	}
	all.Wait()
}
