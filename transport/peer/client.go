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
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// A ClientConfig is what a pipe is made from. Self, Peer, Addr and Cluster must be set.
type ClientConfig struct {
	Self    Member
	Peer    Member
	Addr    string // host:port of the peer's server
	Cluster ClusterID
	// Auth is nil where the cluster has no secret.
	Auth *Auth

	// MaxQueue is how many checks a lane holds, in flight or not, before it sheds. Default 65536.
	MaxQueue int
	// BatchTimeout and CircuitOpen default to the constants of these names.
	BatchTimeout, CircuitOpen time.Duration

	// LateLease is called with a lease whose check had expired when it came, so that the hits can
	// go back. wants are the check's limits. They belong to the pipe. nil: the hits stay spent.
	LateLease func(limits []table.LimitRequest, l Lease, epoch uint64)
	// LateDenial is called with the denial of a check that had expired when it came, if the check
	// had KeepLateDenial and a short deadline. The check was sent after sentAt. All memory belongs
	// to the pipe. It may be nil.
	LateDenial func(limits []table.LimitRequest, hits uint32, denial *bucket.Outcome, epoch uint64, sentAt time.Time)

	// NextPacket returns dst with the next packet of a lane behind it, or dst as it is if there is
	// nothing to send. One goroutine for each lane calls it, each time the packet before has its
	// answer. So messages that gather meanwhile go together. Say with Pipe.MailReady that there is
	// something to send. A packet has at most MaxMail bytes. nil: this pipe carries no mail.
	NextPacket func(stream ControlStream, dst []byte) []byte
	// Undelivered is called when a packet was not delivered, or perhaps not. The packet is not sent
	// again. Pipe.MailReady lists the errors. The lane waits until the function returns. It must
	// not close the pipe. It may be nil.
	Undelivered func(stream ControlStream, err error)
	// ControlTimeout is how long an urgent packet waits for its answer. A bulk packet waits 20 times
	// as long. The default is the constant of this name.
	ControlTimeout time.Duration
	// DeliverPacket delivers a packet in place of a connection, before until, and returns what
	// Undelivered is to be told. Clusters of hundreds of nodes in one process use it: there,
	// connections would take most of the work. nil: mail goes over connections.
	DeliverPacket func(ctx context.Context, packet []byte, until time.Time) error

	// Dial makes connections. nil is TCP. The error of a refused connection must wrap
	// syscall.ECONNREFUSED.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Log  *slog.Logger // nil logs nothing
}

// A Client leads to one start of one member. Any goroutine may call its methods. When the member
// starts again, the pipe is of no more use: all its checks fail, and the node makes a new pipe.
type Client struct {
	cfg     ClientConfig
	stats   *ClientStats
	log     *slog.Logger
	created time.Time // now() counts from here

	circuitUntil atomic.Int64          // until when the circuit is open, by now(). 0: it is closed
	ended        atomic.Pointer[error] // why the pipe has ended; nil: it has not
	lastHeard    atomic.Int64          // when the member last answered, by now(); 0: never
	stalls       atomic.Uint64         // how often WasPaused was called
	refundable   atomic.Bool           // the member knows bucket.Refundable (Speaks)

	rtt        rttEstimator
	spareConns spareConns

	streams     streamSet // for all checks but those with Relay
	firstStream *stream   // the first of them. A pipe to a near member uses no other
	// returns the lane for checks with Relay. The first call makes it: most pipes never need one
	relay   func() *stream
	control []*controlStream // by MailLane; never changes; empty if the pipe carries no mail
	running sync.WaitGroup   // the goroutines of all lanes
	ctx     context.Context  // ends with Close
	cancel  context.CancelFunc

	// has room for one: full while a query is under way, and for good once the pipe is closed
	querySlot chan struct{}
	queryConn atomic.Pointer[connSlot] // the connection of the latest query

	closing sync.Once
}

// Errors of pipes. They are wrapped with the name of the member.
var (
	ErrClosed     = errors.New("peer connection is closed")
	ErrRestarted  = errors.New("member has restarted with a new start ID")
	ErrSuperseded = errors.New("member has seen a newer start of this node's name: either two nodes have the same name, or this node's clock went back before it started")
	ErrDiffers    = errors.New("member belongs to a cluster with different settings or a different hash key")
	// ErrUnreachable says that the host answered, and refused the connection: no process listens
	// there. A member that does not answer, or that the network does not reach, is another error.
	ErrUnreachable = errors.New("member is unreachable")
	// ErrHungUp says that a new connection was accepted, and then closed or answered with a gateway
	// error. A proxy does this when no process is behind it.
	ErrHungUp  = errors.New("connection accepted, but no node behind it")
	errStalled = errors.New("this node stalled during the request")
	errAgain   = errors.New("member stalled and requested a retry")
)

// NewClient returns a pipe. It connects when there is something to send. Call Close to end it.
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
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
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

// Send hands a check to the pipe. It never blocks. When Call.Wait returns, the check has its
// answer, with any Code but Pending. Failed, Unsent and Shed may already be its Code when Send
// returns. A check with any answer but Expired may be sent again, through any pipe, before the call
// is released. After Failed, its hits may count twice.
func (c *Client) Send(check *Check) {
	check.Code, check.Lease = Pending, Lease{}
	if err := check.Validate(c.cfg.Cluster.Partitions, check.times()); err != nil {
		// One bad entry would make the server refuse the whole batch.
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

// SetWireVersions tells the pipe which versions of the wire the member speaks, as WireVersions has them.
// Until then it sends what every member understands.
func (c *Client) SetWireVersions(versions uint8) {
	c.refundable.Store(knowsRefundable(versions))
}

// Stats returns the pipe's counters.
func (c *Client) Stats() *ClientStats { return c.stats }

// LastHeard returns when the member last answered a batch, mail or a query. It is zero if the
// member never did.
func (c *Client) LastHeard() time.Time {
	if at := c.lastHeard.Load(); at != 0 {
		return c.created.Add(time.Duration(at))
	}
	return time.Time{}
}

// recordResponse notes that the member has answered, at a time by now().
func (c *Client) recordResponse(at int64) { c.lastHeard.Store(max(at, 1)) }

// Close ends the pipe. Checks without an answer fail. All connections are closed, and no goroutine
// is left when Close returns. The member may still decide a batch that is in flight. Mail that
// NextMail was not called for stays where it is.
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

// NodeStalled tells the pipe that this node did not run for a while. Answers may have waited
// meanwhile. The answer to a batch counts: the member spent the hits while it held the partition.
// Mail in flight is undelivered, whatever its answer says. A query in flight fails. The circuit
// closes: this node was the one that did not answer.
//
// The connections stay. If all nodes lack processor time, each pause would cost hundreds of new
// connections, and so bring about the next pause.
func (c *Client) NodeStalled() {
	c.stalls.Add(1)
	c.queryConn.Load().interrupt()
	c.closeCircuit()
}

// now returns the time since the pipe was made, in nanoseconds.
func (c *Client) now() int64 { return int64(time.Since(c.created)) }

// The circuit of a pipe says whether checks are sent. It is closed while the member answers. It
// opens for PipeConfig.CircuitOpen when the member does not answer, and for good when the pipe has
// ended. While it is open, Send answers at once with Unsent. Mail and queries go out all the same.
// Mail that is delivered closes the circuit, and mail that keeps timing out keeps it open.

// Healthy reports whether checks are being sent: whether the circuit is closed.
func (c *Client) Healthy() bool { return !c.circuitIsOpen() }

func (c *Client) circuitIsOpen() bool {
	until := c.circuitUntil.Load()
	return (until != 0 && c.now() < until) || c.ended.Load() != nil
}

// openCircuit makes checks fail at once for a while. Checks that wait in a lane fail when their
// turn comes. The circuit belongs to the pipe, and so to one start of the member: a late failure of
// the old start cannot open the circuit of the new one.
func (c *Client) openCircuit(err error) {
	if c.circuitUntil.Swap(c.now()+int64(c.cfg.CircuitOpen)) == 0 && c.ended.Load() == nil {
		c.stats.CircuitOpened.Add(1)
		c.log.Warn("peer is not responding", "addr", c.cfg.Addr, "err", err,
			"hint", "checks for its partitions fail fast until it recovers")
	}
}

// closeCircuit says that the member answers. It does not bring a pipe back that has ended.
func (c *Client) closeCircuit() {
	if c.circuitUntil.Load() != 0 && c.circuitUntil.Swap(0) != 0 {
		c.log.Info("peer recovered")
	}
}

// endIf ends the pipe for good if that is what an error says: the member has another start ID, or
// knows a later start of this node.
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
