package peer

import (
	"context"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// A node that was paused believes nothing that has waited in its connections. It keeps the connections.

// countDials counts the connections that a pipe makes.
func countDials(pc *ClientConfig, n *atomic.Int32) {
	dial := pc.Dial
	pc.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		n.Add(1)
		return dial(ctx, addr)
	}
}

func TestAfterAPauseThePipeGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		x := newControlPair(t, func(pc *ClientConfig, _ *ServerConfig) {
			pc.BatchTimeout, pc.ControlTimeout = time.Minute, time.Minute
			countDials(pc, &dials)
		})
		hang, decide := make(chan struct{}), make(chan struct{})
		x.d.before = func(e *Entry) {
			if e.Partition == 7 {
				<-decide
			}
		}
		x.in.hang = hang
		c := GetCall(1)
		inFlight := fill(c, 0, 7, 1, perMinute(7, 10))
		x.client.Send(inFlight)
		c.Flush()
		x.out.put(x.client, ControlUrgent, "x")
		x.out.put(x.client, ControlBulk, "y")
		synctest.Wait()
		later := GetCall(1)
		queued := fill(later, 0, 8, 1, perMinute(8, 10))
		x.client.firstStream.push(queued, int64(time.Minute))
		x.client.NodeStalled()
		synctest.Wait()
		close(decide)
		c.Wait()
		later.Wait()
		if inFlight.Code != Decided || x.d.total(7) != 1 || queued.Code != Decided || x.d.total(8) != 1 || !x.client.Healthy() {
			t.Errorf("in flight: code %d, %d spent; what waited: code %d; healthy %v", inFlight.Code, x.d.total(7), queued.Code, x.client.Healthy())
		}
		close(hang)
		if f := x.out.failures(); len(f) != 2 || !errors.Is(f[0], errStalled) || !errors.Is(f[1], errStalled) {
			t.Errorf("undelivered: %v", f)
		}
		x.in.got()
		x.out.put(x.client, ControlUrgent, "z")
		if got := x.in.got(); len(got) != 1 || got[0] != "z" {
			t.Errorf("got %q", got)
		}
		if n := dials.Load(); n != 3 {
			t.Errorf("%d connections were made for three lanes", n)
		}
		c.Release()
		later.Release()
		x.close()
	})
}

// The answer to a batch is lost in a pause of this node. The same bytes go out again, and are
// answered from memory.
func TestABatchWhoseAnswerIsLostInAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newControlPair(t, func(pc *ClientConfig, _ *ServerConfig) { pc.BatchTimeout = time.Minute })
		decide := make(chan struct{})
		x.d.before = func(*Entry) { <-decide }
		c := GetCall(1)
		a := fill(c, 0, 7, 1, perMinute(7, 10))
		x.client.Send(a)
		c.Flush()
		synctest.Wait()
		x.client.NodeStalled()
		x.client.firstStream.conn.interrupt()
		synctest.Wait()
		close(decide)
		c.Wait()
		if a.Code != Decided || x.d.total(7) != 1 || x.server.Stats().Repeats.Load() != 1 {
			t.Errorf("code %d, %d spent, %d repeats", a.Code, x.d.total(7), x.server.Stats().Repeats.Load())
		}
		c.Release()
		x.close()
	})
}

// If no caller waits any more when the node goes on, the batch is not sent again.
func TestAfterAPauseABatchWithoutCallersIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newControlPair(t, func(pc *ClientConfig, _ *ServerConfig) { pc.BatchTimeout = time.Minute })
		decide := make(chan struct{})
		x.d.before = func(*Entry) { <-decide }
		c := GetCall(1)
		a := fill(c, 0, 7, 1, perMinute(7, 10))
		a.Deadline = time.Now().Add(time.Second)
		x.client.Send(a)
		c.Flush()
		c.Wait()
		time.Sleep(time.Second)
		x.client.NodeStalled()
		x.client.firstStream.conn.interrupt()
		synctest.Wait()
		if n := x.server.Stats().Conns.Load(); a.Code != Expired || n > 1 {
			t.Errorf("code %d, %d connections", a.Code, n)
		}
		close(decide)
		synctest.Wait()
		if n := x.server.Stats().Repeats.Load(); n != 0 || x.d.total(7) != 1 {
			t.Errorf("%d repeats, %d spent", n, x.d.total(7))
		}
		c.Release()
		x.close()
	})
}

// A process that got no processor finds that its timers are over before it finds what has come
// meanwhile. The answer counts, and the batch is not sent again.
func TestAnAnswerIsFoundLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var starved bool
		x := newControlPair(t, func(pc *ClientConfig, _ *ServerConfig) {
			dial := pc.Dial
			pc.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				c, err := dial(ctx, addr)
				return &starvedConn{Conn: c, starved: &starved}, err
			}
		})
		for range 3 {
			starved = true
			if a := sendCheck(t, x.client, 7, 1, 10); a.Code != Decided || starved || !x.client.Healthy() {
				t.Errorf("code %d, healthy %v", a.Code, x.client.Healthy())
			}
			if a := sendCheck(t, x.client, 7, 1, 10); a.Code != Decided {
				t.Errorf("and then: code %d", a.Code)
			}
		}
		if n := x.server.Stats().Repeats.Load(); n != 0 || x.d.total(7) != 6 {
			t.Errorf("%d repeats, %d spent", n, x.d.total(7))
		}
		x.close()
	})
}

// The same for mail. The answer comes too late to count, but the connection stays.
func TestALateAnswerToMailSavesTheConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var starved bool
		var dials atomic.Int32
		x := newControlPair(t, func(pc *ClientConfig, _ *ServerConfig) {
			countDials(pc, &dials)
			dial := pc.Dial
			pc.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				c, err := dial(ctx, addr)
				return &starvedConn{Conn: c, starved: &starved, extra: 20 * time.Millisecond}, err
			}
		})
		for range 3 {
			starved = true
			x.out.put(x.client, ControlUrgent, "x")
			time.Sleep(time.Second)
			expectOneFailure(t, "late", x.out.failures(), errStalled)
			x.out.put(x.client, ControlUrgent, "y")
			if got, f := x.in.got(), x.out.failures(); len(got) != 2 || f != nil {
				t.Errorf("got %q, undelivered %v", got, f)
			}
		}
		if n := dials.Load(); n != 1 {
			t.Errorf("%d connections were made", n)
		}
		x.close()
	})
}

// The next Read of a starvedConn gets no processor until its deadline is over.
type starvedConn struct {
	net.Conn
	starved *bool
	until   time.Time
	extra   time.Duration // how long after the deadline it still gets none
}

func (c *starvedConn) SetDeadline(t time.Time) error {
	c.until = t
	return c.Conn.SetDeadline(t)
}

func (c *starvedConn) Read(b []byte) (int, error) {
	if *c.starved {
		*c.starved = false
		time.Sleep(time.Until(c.until) + c.extra)
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Read(b)
}

// A node that was stopped finds every member late. The circuits must close again.
func TestAPauseClosesTheCircuit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newControlPair(t, nil)
		x.mem.Cut("n0", "n1")
		if a := sendCheck(t, x.client, 7, 1, 10); a.Code != Unsent || x.client.Healthy() {
			t.Errorf("code %d, healthy %v", a.Code, x.client.Healthy())
		}
		x.mem.Heal()
		x.client.NodeStalled()
		if a := sendCheck(t, x.client, 7, 1, 10); a.Code != Decided {
			t.Errorf("code %d", a.Code)
		}
		// A pipe that has ended stays so.
		x.client.end(ErrRestarted)
		x.client.NodeStalled()
		if x.client.ended.Load() == nil {
			t.Error("the pipe believes in an earlier start")
		}
		x.close()
	})
}

// A dial that was under way in a pause says nothing of the member.
func TestAPauseDuringADial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newControlPair(t, nil)
		x.mem.Cut("n0", "n1")
		time.AfterFunc(BatchTimeout/2, x.client.NodeStalled)
		if a := sendCheck(t, x.client, 7, 1, 10); a.Code != Unsent || !x.client.Healthy() {
			t.Errorf("code %d, healthy %v", a.Code, x.client.Healthy())
		}
		x.mem.Heal()
		x.close()
	})
}

func TestAPauseEndsAQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang, failed := make(chan struct{}), make(chan error)
		x := newQueryPair(t, "", func(Member, []byte) ([]byte, error) { <-hang; return nil, nil })
		defer x.close()
		began := time.Now()
		go func() {
			_, err := x.client.Query(t.Context(), testQuery, nil)
			failed <- err
		}()
		synctest.Wait()
		x.client.NodeStalled()
		if err := <-failed; err == nil || time.Since(began) != 0 || !x.client.LastHeard().IsZero() {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		close(hang)
		if _, err := x.client.Query(t.Context(), testQuery, nil); err != nil || x.client.LastHeard().IsZero() {
			t.Errorf("after the pause: %v, last heard at %v", err, x.client.LastHeard())
		}
	})
}

// A server does not wait for the requests that it had begun before the pause. Their answers count.
func TestAServerAnswersWhatItHadBegunBeforeAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newControlPair(t, func(pc *ClientConfig, _ *ServerConfig) { pc.BatchTimeout = time.Minute })
		begun, hang := make(chan struct{}, 1), make(chan struct{})
		x.d.before = func(*Entry) {
			begun <- struct{}{}
			<-hang
		}
		c := GetCall(1)
		x.client.Send(fill(c, 0, 7, 1, perMinute(7, 10)))
		c.Flush()
		<-begun
		x.server.NodeStalled()
		synctest.Wait()
		close(hang)
		c.Wait()
		if c.Checks[0].Code != Decided || x.d.total(7) != 1 || x.server.Stats().Repeats.Load() != 0 {
			t.Errorf("code %d, %d spent, %d repeats", c.Checks[0].Code, x.d.total(7), x.server.Stats().Repeats.Load())
		}
		c.Release()
		x.close()
	})
}

// After a pause, a server has the next request of each connection sent again, and handles it once.
// No connection is made for that.
func TestAServerAsksAgainAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		ended := 0
		x := newControlPair(t, func(pc *ClientConfig, sc *ServerConfig) {
			countDials(pc, &dials)
			sc.Disconnected = func(Member, bool) { ended++ }
		})
		for pause := range 3 {
			for _, stream := range []ControlStream{ControlUrgent, ControlBulk} {
				x.out.put(x.client, stream, "x")
				if got, f := x.in.got(), x.out.failures(); len(got) != 1 || len(f) != 0 {
					t.Errorf("after %d pauses: got %q, undelivered %v", pause, got, f)
				}
			}
			if a := sendCheck(t, x.client, 7, 1, 10); a.Code != Decided {
				t.Errorf("after %d pauses: code %d", pause, a.Code)
			}
			if n := x.server.Stats().ControlRefused.Load(); n != uint64(2*pause) {
				t.Errorf("after %d pauses: %d packets were asked for again", pause, n)
			}
			x.server.NodeStalled()
		}
		if n := dials.Load(); n != 3 || ended != 0 || x.d.total(7) != 3 || !x.client.Healthy() {
			t.Errorf("%d connections for three lanes, the member ended %d times, %d spent, healthy %v", n, ended, x.d.total(7), x.client.Healthy())
		}
		x.close()
		if ended != 1 {
			t.Errorf("the member ended %d times", ended)
		}
	})
}

// A request that has arrived, and whose handling has not begun, is not handled after a pause. The
// pause of this connection lies between the arrival of the last bytes and the handling.
func TestWhatWasReadBeforeAPauseIsNotHandled(t *testing.T) {
	c := GetCall(1)
	defer c.Release()
	control := frame.AppendControlHeader(nil, &frame.Header{Cluster: cluster.hash(), SenderStart: 100, ReceiverStart: 200, Sequence: 1, Name: []byte("n0")})
	for _, request := range [][]byte{post(BatchPath, batchTo(n1, 1, fill(c, 0, 7, 1, perMinute(7, 10)))), post(ControlPath, append(control, make([]byte, 100_000)...))} {
		for _, stalled := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				d, in := newCounters(), new(inbox)
				x := newControlPair(t, func(_ *ClientConfig, sc *ServerConfig) { sc.Decider, sc.HandlePacket = d, in.control })
				s, err := NewServer(x.server.cfg)
				if err != nil {
					t.Fatal(err)
				}
				ln, err := x.mem.Listen("n1:2")
				if err != nil {
					t.Fatal(err)
				}
				served := make(chan error)
				go func() {
					served <- s.Serve(&lateListener{ln, len(request), func() {
						if stalled {
							s.NodeStalled()
						}
					}})
				}()
				k, err := x.mem.Dialer("n0")(t.Context(), "n1:2")
				if err != nil {
					t.Fatal(err)
				}
				if _, err := k.Write(request); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				if n := int(d.total(7)) + len(in.got()); (n == 0) != stalled {
					t.Errorf("paused: %v; handled: %d", stalled, n)
				}
				k.Close()
				if err := s.Shutdown(t.Context()); err != nil {
					t.Error(err)
				}
				<-served
				x.close()
			})
		}
	}
}

// The connections of a lateListener call last when they have read n bytes, before they return the
// last of them.
type lateListener struct {
	net.Listener
	n    int
	last func()
}

func (l *lateListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &lateConn{c, l.n, l.last}, err
}

type lateConn struct {
	net.Conn
	left int
	last func()
}

func (c *lateConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.left -= n
	if c.left == 0 && n > 0 {
		c.last()
	}
	return n, err
}
