package peer

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, // BenchmarkOneCallerOfFasthttp leaves these behind
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*HostClient).connsCleaner"),
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*TCPDialer).tcpAddrsClean"))
}

// A network is in memory. It has one listener, and may hand out connections with faults. It uses
// net.Pipe, which has deadlines, and blocks in ways that synctest understands.
type network struct {
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once

	mu    sync.Mutex
	dials int
	fault func(dial int, c net.Conn) (net.Conn, error) // wraps the client's end
}

func newNetwork() *network {
	return &network{conns: make(chan net.Conn), done: make(chan struct{})}
}

func (n *network) Accept() (net.Conn, error) {
	select {
	case c := <-n.conns:
		return c, nil
	case <-n.done:
		return nil, net.ErrClosed
	}
}

func (n *network) Close() error   { n.once.Do(func() { close(n.done) }); return nil }
func (n *network) Addr() net.Addr { return &net.UnixAddr{Name: "memory"} }

var errRefusedDial = errors.New("connection refused")

func (n *network) Dial(ctx context.Context, _ string) (net.Conn, error) {
	n.mu.Lock()
	n.dials++
	dial, fault := n.dials, n.fault
	n.mu.Unlock()
	clientEnd, server := net.Pipe()
	c := clientEnd
	if fault != nil {
		var err error
		c, err = fault(dial, clientEnd)
		if err != nil {
			return nil, err
		}
	}
	select {
	case n.conns <- server:
		return c, nil
	case <-n.done:
		return nil, errRefusedDial
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (n *network) setFault(f func(dial int, c net.Conn) (net.Conn, error)) {
	n.mu.Lock()
	n.fault = f
	n.mu.Unlock()
}

const partitions = 4093

var (
	cluster = ClusterID{Partitions: partitions, Constants: []Constant{{"load", "1.1"}}, HashKey: 7}
	n0      = Member{"n0", 100}
	n1      = Member{"n1", 200}
)

// A pair is a client from n0 to n1's server over a network in memory.
type pair struct {
	t      testing.TB
	net    *network
	server *Server
	client *Client
	served chan error
}

func newPair(t testing.TB, d Decider, change func(*ClientConfig, *ServerConfig)) *pair {
	t.Helper()
	nw := newNetwork()
	sc := ServerConfig{Self: n1, Decider: d, Cluster: cluster}
	pc := ClientConfig{Self: n0, Peer: n1, Addr: "n1", Cluster: cluster, Dial: nw.Dial}
	if change != nil {
		change(&pc, &sc)
	}
	s, err := NewServer(sc)
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewClient(pc)
	if err != nil {
		t.Fatal(err)
	}
	x := &pair{t: t, net: nw, server: s, client: p, served: make(chan error, 1)}
	go func() { x.served <- s.Serve(nw) }()
	return x
}

func (x *pair) close() {
	x.t.Helper()
	x.client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := x.server.Shutdown(ctx); err != nil {
		x.t.Error(err)
	}
	if err := <-x.served; err != nil {
		x.t.Error(err)
	}
}

// perMinute is a limit of count hits a minute on a key.
func perMinute(key uint64, count uint32) table.LimitRequest {
	return table.LimitRequest{
		ID:    table.ID{Key: key, Entry: 60000<<28 | 5},
		Limit: bucket.Limit{Count: count, Window: 60000},
	}
}

func fill(c *Call, i int, key uint64, hits int64, limits ...table.LimitRequest) *Check {
	a := &c.Checks[i]
	a.Limits = append(c.NewLimits(len(limits))[:0], limits...)
	a.Partition = uint16(key % partitions)
	a.Hits = hits
	a.AllStates = false
	a.Receipt = 0
	a.Epoch = 0
	a.HolderSilent = false
	a.Relay = false
	a.OnSplit = 0
	a.LeaseWanted = 0
	a.ReturnsLease = false
	a.Deadline = time.Now().Add(10 * time.Second)
	return a
}

// stubDecider has the methods of a Decider that most tests do not need.
type stubDecider struct{}

func (stubDecider) Prefetch([]table.Location)         {}
func (stubDecider) Relay(bucket.Instant, []RelayItem) {}
func (stubDecider) Policies() Policies                { return Policies{} }

// counters is a model decider. It keeps the total spent for each counter, against which tests
// compare batching and retries.
type counters struct {
	stubDecider
	mu     sync.Mutex
	spent  map[table.ID]int64
	log    []int64 // hits of the entries, in their order
	before func(e *Entry)
	after  func(e *Entry)
}

func newCounters() *counters { return &counters{spent: make(map[table.ID]int64)} }

// take decides one check.
func (d *counters) take(e *Entry, out *bucket.Outcome) {
	each := out.Each
	*out = bucket.Outcome{Allowed: true, By: -1, Each: each}
	smallest := int64(1 << 40)
	for i := range e.Limits {
		w := &e.Limits[i]
		limit := int64(w.Limit.Max())
		left := limit - d.spent[w.ID]
		need := e.Hits
		if need == 0 {
			need = 1
		}
		if e.Hits > limit {
			out.Never = true
		}
		if need > left && e.Hits >= 0 {
			out.Allowed = false
		}
		if left < smallest {
			smallest, out.By = left, i
		}
	}
	for i := range e.Limits {
		w := &e.Limits[i]
		if out.Allowed {
			d.spent[w.ID] = max(d.spent[w.ID]+e.Hits, 0)
		} else if w.CountDenied {
			d.spent[w.ID.Attempts()] += e.Hits
		}
		s := bucket.State{Limit: w.Limit.Max(), Current: uint64(d.spent[w.ID] + d.spent[w.ID.Attempts()])}
		s.Remaining = uint32(max(int64(w.Limit.Max())-d.spent[w.ID], 0))
		if i == out.By {
			out.State = s
			if !out.Allowed && !out.Never {
				out.Retry = time.Second
			}
		}
		if len(out.Each) > i {
			out.Each[i] = s
		}
	}
	out.Receipt = bucket.Receipt(len(e.Limits))
}

func (d *counters) Now() bucket.Instant { return 0 }

func (d *counters) Decide(_ bucket.Instant, e *Entry, a *Result) {
	if d.before != nil {
		d.before(e)
	}
	d.mu.Lock()
	d.log = append(d.log, e.Hits)
	a.Code = Decided
	a.Via = transport.ViaHolder
	a.HoldEpoch = e.Epoch + 1
	d.take(e, &a.Outcome)
	d.mu.Unlock()
	if d.after != nil {
		d.after(e)
	}
}

func (d *counters) total(key uint64) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.spent[perMinute(key, 1).ID]
}

// allocatedBytes returns how many bytes f allocates.
func allocatedBytes(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// allocationLimit returns what other goroutines may allocate meanwhile, and a little for each of n
// bytes.
func allocationLimit(n int) uint64 { return 64<<10 + 64*uint64(n) }
