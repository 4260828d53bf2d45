package node

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// simPeriod is the time for which a node gets its quota of CPU, as a container does.
const simPeriod = 100 * time.Millisecond

// What a node's work costs, beside the costs in sim_large_test.go. They are rounded from a profile.
const (
	costOfSystemCall = 10 * time.Microsecond
	costOfByte       = 20 * time.Nanosecond
	costOfConnection = 100 * time.Microsecond
	costOfRetry      = 3 * time.Microsecond
)

// A simCPU is the CPU budget of one run of a node. While it is spent, the node stalls: each of its goroutines blocks when it
// next reads the clock or uses a connection.
type simCPU struct {
	mu        sync.Mutex
	quota     time.Duration // for each period; 0: there is no limit
	left      time.Duration // of the quota; a debt counts in the next period
	periodEnd time.Time
	stolen    time.Time // until then, the host runs something else
}

// limit sets the quota. The first period ends after phase.
func (c *simCPU) limit(quota, phase time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.quota, c.left, c.periodEnd = quota, quota, time.Now().Add(phase)
}

func (c *simCPU) steal(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stolen = time.Now().Add(d)
}

// use waits until the node may run, and charges it.
func (c *simCPU) use(cost time.Duration) {
	for wait := c.tryUse(cost); wait > 0; wait = c.tryUse(cost) {
		time.Sleep(wait)
	}
}

func (c *simCPU) tryUse(cost time.Duration) (wait time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Before(c.stolen) {
		return c.stolen.Sub(now)
	}
	if c.quota == 0 {
		return 0
	}
	for !now.Before(c.periodEnd) {
		c.left = min(c.left, 0) + c.quota
		c.periodEnd = c.periodEnd.Add(simPeriod)
	}
	if c.left <= 0 {
		return c.periodEnd.Sub(now)
	}
	c.left -= cost
	return 0
}

// chargeSteps returns a Config.afterStep. It also charges the retries of checks, which have no hook of their own.
func (c *simCPU) chargeSteps(x *simNode) func(hold.Event, []hold.Effect) {
	var charged uint64
	return func(_ hold.Event, effects []hold.Effect) {
		retried := x.retried()
		c.use(costOfEvent + time.Duration(len(effects))*costOfEffect + time.Duration(retried-charged)*costOfRetry)
		charged = retried
	}
}

func (x *simNode) retried() uint64 {
	if n := x.started.Load(); n != nil {
		return n.stats.retried.Load()
	}
	return 0
}

type simDial = func(context.Context, string) (net.Conn, error)

func (c *simCPU) chargeDials(dial simDial) simDial {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c.use(costOfConnection)
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return chargedConn{conn, c}, nil
	}
}

type chargedListener struct {
	net.Listener
	cpu *simCPU
}

func (l chargedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.cpu.use(costOfConnection)
	return chargedConn{conn, l.cpu}, nil
}

type chargedConn struct {
	net.Conn
	cpu *simCPU
}

func (c chargedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.cpu.use(costOfSystemCall + time.Duration(n)*costOfByte)
	return n, err
}

func (c chargedConn) Write(b []byte) (int, error) {
	c.cpu.use(costOfSystemCall + time.Duration(len(b))*costOfByte)
	return c.Conn.Write(b)
}

// SetLinger is for socket.Abort.
func (c chargedConn) SetLinger(seconds int) error {
	return c.Conn.(interface{ SetLinger(int) error }).SetLinger(seconds)
}
