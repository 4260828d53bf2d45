package peer

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A cutPair has a link that kills each connection on which something is written during a cut.
type cutPair struct {
	*controlPair
	isCut   atomic.Bool
	dials   atomic.Int64
	timeout time.Duration // of an urgent packet
}

type mortalConn struct {
	net.Conn
	isCut  *atomic.Bool
	isDead atomic.Bool
}

func (c *mortalConn) Write(b []byte) (int, error) {
	if c.isCut.Load() || c.isDead.Load() {
		c.isDead.Store(true)
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// newCutPair returns a pair whose bulk stream has a connection.
func newCutPair(t *testing.T, timeoutFactor int) *cutPair {
	x := &cutPair{timeout: time.Duration(timeoutFactor) * ControlTimeout}
	x.controlPair = newControlPair(t, func(c *ClientConfig, _ *ServerConfig) {
		dial := c.Dial
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			x.dials.Add(1)
			conn, err := dial(ctx, addr)
			return &mortalConn{Conn: conn, isCut: &x.isCut}, err
		}
		c.TimeoutFactor = func() int { return timeoutFactor }
	})
	x.send(ControlBulk, "first")
	x.in.got()
	return x
}

func (x *cutPair) send(stream ControlStream, text string) {
	x.out.put(x.client, stream, text)
	time.Sleep(time.Millisecond)
}

// cutFor loses a bulk packet, unless its text is empty, and some urgent ones. The next urgent packet arrives.
func (x *cutPair) cutFor(timeouts int, bulk string) {
	x.isCut.Store(true)
	x.send(ControlBulk, bulk)
	for range timeouts {
		x.send(ControlUrgent, "lost")
		time.Sleep(x.timeout + 10*time.Millisecond)
	}
	x.isCut.Store(false)
	x.send(ControlUrgent, "ping")
}

func TestABulkPacketIsSentAgainWhenASilentMemberResponds(t *testing.T) {
	for name, c := range map[string]struct {
		timeouts, timeoutFactor int
		want                    []string
	}{
		"a silence":      {silentAfter, 1, []string{"ping", "entries"}},
		"a few are late": {silentAfter - 1, 1, []string{"ping"}},
		"a lack of CPU":  {silentAfter, 2, []string{"ping"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			x := newCutPair(t, c.timeoutFactor)
			defer x.close()
			x.cutFor(c.timeouts, "entries")
			if got := x.in.got(); !slices.Equal(got, c.want) {
				t.Errorf("%s: %q have arrived, want %q", name, got, c.want)
			}
		})
	}
}

func TestAnIdleBulkConnectionOutlastsASilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCutPair(t, 1)
		defer x.close()
		x.cutFor(silentAfter, "")
		before := x.dials.Load()
		x.send(ControlBulk, "entries")
		if got, dials := x.in.got(), x.dials.Load()-before; !slices.Contains(got, "entries") || dials != 0 {
			t.Errorf("%q have arrived over %d new connections, want the entries over the old one", got, dials)
		}
	})
}

// ErrHungUp would say that no node runs behind the address.
func TestAnInterruptedRetryIsNoHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCutPair(t, 1)
		defer x.close()
		x.isCut.Store(true)
		x.send(ControlBulk, "entries")
		for range 2 {
			x.client.control[ControlBulk].resend()
			time.Sleep(time.Millisecond)
		}
		if failures := x.out.failures(); len(failures) != 1 || errors.Is(failures[0], ErrHungUp) {
			t.Errorf("undelivered with %v, want one error other than %v", failures, ErrHungUp)
		}
	})
}

func TestOneSilenceSendsOneBulkPacketAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newCutPair(t, 1)
		defer x.close()
		x.cutFor(silentAfter, "entries")
		x.in.got()
		x.cutFor(0, "late")
		if got := x.in.got(); !slices.Equal(got, []string{"ping"}) {
			t.Errorf("%q have arrived, want only the ping", got)
		}
	})
}

func TestAProxyWithoutItsNodeHangsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newControlPair(t, func(c *ClientConfig, _ *ServerConfig) {
			c.Dial = func(context.Context, string) (net.Conn, error) {
				conn, proxy := net.Pipe()
				return conn, proxy.Close()
			}
		})
		defer x.close()
		x.out.put(x.client, ControlBulk, "entries")
		expectOneFailure(t, "each connection closes", x.out.failures(), ErrHungUp)
	})
}
