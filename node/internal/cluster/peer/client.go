package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
)

// A ClientConfig configures a Client. Self, Peer, Addr and Cluster are required.
type ClientConfig struct {
	Self    Member
	Peer    Member
	Addr    string // host:port of the peer's server
	Cluster ClusterID
	// Auth is nil if the cluster has no secret.
	Auth *Auth

	// MaxQueue is how many checks a stream holds, in flight or queued, before it sheds load. The
	// default is 65536.
	MaxQueue int
	// BatchTimeout and CircuitOpen default to the constants of these names.
	BatchTimeout, CircuitOpen time.Duration
	// TimeoutFactor returns what BatchTimeout and ControlTimeout are multiplied by, because members are short of CPU.
	// It is called for each request, so it must be cheap. It may be nil.
	TimeoutFactor func() int
	// Stalled returns for how long this node has not run, from its start until now. That time does not
	// count against the deadlines of checks. It is called for each batch, so it must be cheap. It may
	// be nil.
	Stalled func(now time.Time) time.Duration

	// LateLease receives a lease whose check expired before it arrived, so that the hits can be
	// refunded. limits are the check's limits, and are valid only during the call. If LateLease is
	// nil, the hits stay spent.
	LateLease func(limits []table.LimitRequest, l Lease, epoch uint64)
	// LateDenial receives the denial of a check that expired before it arrived, if the check had
	// KeepLateDenial and a short deadline. The check was sent after sentAt. The arguments are valid
	// only during the call. It may be nil.
	LateDenial func(limits []table.LimitRequest, hits uint32, denial *bucket.Outcome, epoch uint64, sentAt time.Time)

	// NextPacket appends a stream's next packet of control messages to dst, at most MaxPacket
	// bytes. It returns dst unchanged if there is nothing to send. Each stream's goroutine calls it
	// after the previous packet has its response, and after Client.ControlReady. If it is nil, the
	// client sends no control messages.
	NextPacket func(stream ControlStream, dst []byte) []byte
	// Undelivered is called when a packet was not delivered, or may not have been. The packet is
	// not sent again. Client.ControlReady lists the errors. The stream blocks until the function
	// returns, so it must not close the client. It may be nil.
	Undelivered func(stream ControlStream, err error)
	// ControlTimeout is how long an urgent packet waits for its response. A bulk packet waits 20
	// times as long. The default is the constant of this name.
	ControlTimeout time.Duration
	// DeliverPacket, if set, delivers packets in place of a connection. It must return by until,
	// with the error for Undelivered. Simulations of hundreds of nodes use it, because connections
	// would dominate their cost.
	DeliverPacket func(ctx context.Context, packet []byte, until time.Time) error

	// Dial opens connections. The default is TCP. The error of a refused connection must wrap
	// syscall.ECONNREFUSED.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Log  *slog.Logger // nil logs nothing
}

// A Client sends checks, control messages and queries to one start of one member. When the member
// restarts, all checks fail and the node must create a new Client. It is safe for concurrent use.
type Client struct {
	cfg     ClientConfig
	stats   *ClientStats
	log     *slog.Logger
	created time.Time // the origin of now()

	circuitUntil atomic.Int64          // when the open circuit closes, by now(); 0 if it is closed
	ended        atomic.Pointer[error] // why the client has stopped for good, or nil
	lastHeard    atomic.Int64          // when the member last responded, by now(); 0 if never
	stalls       atomic.Uint64         // number of calls of NodeStalled

	rtt        rttEstimator
	spareConns spareConns

	streams     streamSet // for all checks except those with Relay
	firstStream *stream   // the only one of them that a client of a nearby member uses
	// relay returns the stream for checks with Relay. It is created on first use, because most
	// clients never need it.
	relay   func() *stream
	control []*controlStream // indexed by ControlStream; immutable; empty without NextPacket
	running sync.WaitGroup   // the goroutines of all streams and hedged attempts
	ctx     context.Context  // canceled by Close
	cancel  context.CancelFunc

	// querySlot is a semaphore of size 1. A query in flight holds it, and Close takes it for good.
	querySlot chan struct{}
	queryConn atomic.Pointer[connSlot] // the connection of the latest query

	closing sync.Once
}

// Errors of a Client. They are wrapped with the name of the member.
var (
	ErrClosed     = errors.New("peer connection is closed")
	ErrRestarted  = errors.New("member has restarted with a new start ID")
	ErrSuperseded = errors.New("member has seen a newer start of this node's name: " +
		"either two nodes have the same name, or this node's clock went back before it started")
	ErrDiffers = errors.New("member belongs to a cluster with different settings or a different hash key")
	// ErrUnreachable means that the host refused the connection, so no process listens there. A
	// timeout or a network failure is a different error.
	ErrUnreachable = errors.New("member is unreachable")
	// ErrHungUp means that a new connection was accepted, and then closed or given a gateway error.
	// A proxy does this when no process is behind it.
	ErrHungUp  = errors.New("connection accepted, but no node behind it")
	errStalled = errors.New("this node stalled during the request")
	errAgain   = errors.New("member stalled and requested a retry")
)

// NewClient returns a client, which connects when it first has something to send. The caller must
// call Close.
func NewClient(cfg ClientConfig) (*Client, error) {
	for _, m := range []Member{cfg.Self, cfg.Peer} {
		if !frame.ValidName(m.Name) || m.StartID == 0 {
			return nil, fmt.Errorf("connect from %q (start ID %d) to %q (%d): names must be 1 to %d bytes and start IDs must not be 0",
				cfg.Self.Name, cfg.Self.StartID, cfg.Peer.Name, cfg.Peer.StartID, MaxName)
		}
	}
	if err := cfg.Cluster.valid(); err != nil {
		return nil, fmt.Errorf("connect to %q: %w", cfg.Peer.Name, err)
	}
	cfg.MaxQueue = cmp.Or(cfg.MaxQueue, 1<<16)
	cfg.BatchTimeout = cmp.Or(cfg.BatchTimeout, BatchTimeout)
	cfg.CircuitOpen = cmp.Or(cfg.CircuitOpen, CircuitOpen)
	cfg.ControlTimeout = cmp.Or(cfg.ControlTimeout, ControlTimeout)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.Dial == nil {
		cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{KeepAlive: keepAliveAfter}).DialContext(ctx, "tcp", addr)
		}
	}
	c := &Client{cfg: cfg, stats: new(ClientStats), log: cfg.Log.With("peer", cfg.Peer.Name), created: time.Now()}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.querySlot = make(chan struct{}, 1)
	c.queryConn.Store(new(connSlot))
	c.firstStream = c.startStream(0)
	c.streams.streams = []*stream{c.firstStream}
	c.LimitStreams(checkStreams)
	c.relay = sync.OnceValue(func() *stream { return c.startStream(frame.RelayStream) })
	if cfg.NextPacket != nil {
		for i := range frame.ControlStreams {
			c.control = append(c.control, newControlStream(c, i))
		}
	}
	for _, s := range c.control {
		c.running.Go(s.run)
	}
	return c, nil
}

func (c *Client) startStream(id uint8) *stream {
	s := newStream(c, id)
	c.running.Go(s.run)
	return s
}

// Send queues a check. It never blocks. When Call.Wait returns, the check has a Code other than
// Pending. Send itself may already set Failed, Unsent or Shed.
//
// A check may be sent again, through any client, before the call is released. After Failed it has an
// ID, so its hits count twice only if another member decides it. After Expired they may count twice.
func (c *Client) Send(check *Check) {
	check.Code, check.Lease = Pending, Lease{}
	if err := check.Validate(c.cfg.Cluster.Partitions); err != nil {
		// One invalid entry would make the server reject the whole batch.
		if c.stats.Invalid.Add(1) == 1 {
			c.log.Error("invalid check not sent to peer", "err", err, "hint", "further occurrences are counted, not logged")
		}
		check.Code = Failed
		return
	}
	if c.circuitIsOpen() {
		c.stats.Failed.Add(1)
		check.Code = Unsent
		return
	}
	var s *stream
	if check.Relay {
		s = c.relay()
	} else {
		s = c.streamFor(check.call)
	}
	switch code := s.push(check, int64(check.Deadline.Sub(c.created))); code {
	case Shed:
		c.stats.Shed.Add(1)
		check.Code = code
	case Unsent:
		c.stats.Failed.Add(1)
		check.Code = code
	}
}

// Stats returns the client's counters.
func (c *Client) Stats() *ClientStats { return c.stats }

// LastHeard returns when the member last responded to a batch, a control packet or a query. It is
// zero if the member never did.
func (c *Client) LastHeard() time.Time {
	if at := c.lastHeard.Load(); at != 0 {
		return c.created.Add(time.Duration(at))
	}
	return time.Time{}
}

// recordResponse records that the member responded at the given time, by now().
func (c *Client) recordResponse(at int64) { c.lastHeard.Store(max(at, 1)) }

// Close fails all pending checks, closes all connections, and waits for all goroutines. The member
// may still decide a batch that is in flight. Control messages that NextPacket has not returned yet
// stay with the node.
func (c *Client) Close() {
	c.closing.Do(func() {
		c.cancel()
		c.streams.close()
		c.relay().close()
		for _, s := range c.control {
			s.conn.interrupt()
		}
		c.running.Wait()
		c.spareConns.closeAll()
		c.querySlot <- struct{}{}
	})
}

// NodeStalled tells the client that this node did not run for a while, so responses may be stale.
// The response to a batch still counts, because the member spent the hits while it held the
// partition. A control packet in flight is reported as undelivered, whatever its response. A query
// in flight fails. The circuit closes, because the timeouts were this node's fault.
//
// The connections stay open. If all nodes are short of CPU, reconnecting after each stall would
// open hundreds of connections and cause the next stall.
func (c *Client) NodeStalled() {
	c.stalls.Add(1)
	c.queryConn.Load().interrupt()
	c.closeCircuit()
}

// now returns the nanoseconds since the client was created.
func (c *Client) now() int64 { return int64(time.Since(c.created)) }

// timeoutFactor returns 1 unless members are short of CPU.
func (c *Client) timeoutFactor() time.Duration {
	if c.cfg.TimeoutFactor == nil {
		return 1
	}
	return time.Duration(c.cfg.TimeoutFactor())
}

// stalled returns the nanoseconds for which this node had not run at a time by now().
func (c *Client) stalled(at int64) int64 {
	if c.cfg.Stalled == nil {
		return 0
	}
	return int64(c.cfg.Stalled(c.created.Add(time.Duration(at))))
}

// runTime converts a time by now() to the clock of deadlines, which stops while this node is stalled.
func (c *Client) runTime(at int64) int64 { return at - c.stalled(at) }

// The circuit breaker makes checks fail fast. It is closed while the member responds. It opens for
// ClientConfig.CircuitOpen when the member does not, and permanently when the client has ended.
// While it is open, Send fails checks with Unsent. Control packets and queries are still sent: a
// delivered packet closes the circuit, and repeated timeouts keep it open.

// Healthy reports whether the circuit is closed, so that checks are being sent.
func (c *Client) Healthy() bool { return !c.circuitIsOpen() }

func (c *Client) circuitIsOpen() bool {
	until := c.circuitUntil.Load()
	return (until != 0 && c.now() < until) || c.ended.Load() != nil
}

// openCircuit makes checks fail fast for a while. Queued checks fail when their turn comes. The
// circuit belongs to one start of the member, so a late failure of the old start cannot open the
// circuit of the new one.
func (c *Client) openCircuit(err error) {
	if c.circuitUntil.Swap(c.now()+int64(c.cfg.CircuitOpen)) == 0 && c.ended.Load() == nil {
		c.stats.CircuitOpened.Add(1)
		c.log.Warn("peer is not responding", "addr", c.cfg.Addr, "err", err,
			"hint", "checks for its partitions fail fast until it recovers")
	}
}

// closeCircuit resumes sending checks, unless the client has ended.
func (c *Client) closeCircuit() {
	if c.circuitUntil.Load() != 0 && c.circuitUntil.Swap(0) != 0 {
		c.log.Info("peer recovered")
	}
}

// endIf stops the client for good if err says that either end has restarted: the member has another
// start ID, or knows a later start of this node.
func (c *Client) endIf(err error) bool {
	if !errors.Is(err, ErrRestarted) && !errors.Is(err, ErrSuperseded) {
		return false
	}
	c.end(err)
	return true
}

func (c *Client) end(err error) {
	if c.ended.Swap(&err) == nil {
		c.log.Info("stopped sending to this start of the peer", "err", err)
	}
}
