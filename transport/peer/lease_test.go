package peer

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// A wish is rounded up on the wire, and only one check of several returns a lease.
func TestWhatAnEntrySaysOfLeases(t *testing.T) {
	c := GetCall(4)
	defer c.Release()
	for wish, asked := range map[uint32]uint32{0: 0, 1: 1, 3: 4, 5: 8, 100: 128} {
		a := fill(c, 0, 7, 1, perMinute(7, 10))
		a.LeaseWanted = wish
		if got := entriesOf(t, a); got[0].LeaseWanted != asked {
			t.Errorf("a wish of %d: %+v", wish, got)
		}
	}
	back, plain := fill(c, 0, 7, -1, perMinute(7, 10)), fill(c, 1, 7, -1, perMinute(7, 10))
	back.Receipt, plain.Receipt, back.ReturnsLease = 5, 5, true
	if got := entriesOf(t, back, plain); len(got) != 2 || !got[0].ReturnsLease || got[1].ReturnsLease {
		t.Errorf("%+v", got)
	}
}

// A leaseGranter lends as much as is wanted, once for each entry.
type leaseGranter struct {
	*counters
	leases   int
	returned int64
}

func (l *leaseGranter) Decide(now bucket.Instant, e *Entry, a *Result) {
	l.counters.Decide(now, e, a)
	if e.LeaseWanted > 0 {
		l.leases++
		a.Lease = Lease{e.LeaseWanted, 100 * time.Millisecond, bucket.Receipt(l.leases)}
	}
	if e.ReturnsLease {
		l.returned -= e.Hits
	}
}

func TestALeaseGoesToTheCheckThatWantedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leaseGranter{counters: newCounters()}
		x := newPair(t, l, nil)
		defer x.close()
		synctest.Wait() // the lane is idle, and takes all of them together
		c := GetCall(7)
		for i := range c.Checks {
			key := uint64(7 + i/5)
			a := fill(c, i, key, 1, perMinute(key, 100))
			if i != 0 && i < 6 { // nobody borrows for the last
				a.LeaseWanted = uint32(i)
			}
			x.client.Send(a)
		}
		c.Wait()
		for i := range c.Checks {
			expect := []Lease{5: {8, 100 * time.Millisecond, 5}, 1: {1, 100 * time.Millisecond, 1}, 2: {2, 100 * time.Millisecond, 2},
				3: {4, 100 * time.Millisecond, 3}, 4: {4, 100 * time.Millisecond, 4}, 6: {}}[i]
			if a := &c.Checks[i]; a.Code != Decided || a.Lease != expect {
				t.Errorf("check %d: code %d, %+v", i, a.Code, a.Lease)
			}
		}
		// A check that is used again does not have its old lease, also if it is not answered.
		again := &c.Checks[0]
		again.Lease = Lease{1, 1, 1}
		x.client.Send(again)
		c.Wait()
		if again.Lease != (Lease{}) {
			t.Errorf("%+v", again.Lease)
		}
		again.Lease = Lease{1, 1, 1}
		again.Relay, again.LeaseWanted = true, 1 // a mistake of the node
		x.client.Send(again)
		if again.Code != Failed || again.Lease != (Lease{}) || x.client.Stats().Invalid.Load() != 1 {
			t.Errorf("to borrow through another: code %d, %+v", again.Code, again.Lease)
		}
		c.Release()
		if s := x.client.Stats(); s.Leases.Load() != 5 || s.LeasesLost.Load() != 0 {
			t.Errorf("%d leases, %d lost", s.Leases.Load(), s.LeasesLost.Load())
		}
	})
}

// A check whose caller does not wait any more gets no lease. The node is told of the lease, so that
// the hits go back.
func TestALeaseGoesToACallerThatStillWaits(t *testing.T) {
	for _, late := range []int{0, 1, 2, 3} {
		synctest.Test(t, func(t *testing.T) {
			l := &leaseGranter{counters: newCounters()}
			hang := make(chan struct{})
			l.before = func(*Entry) { <-hang }
			var back []Lease
			x := newPair(t, l, func(pc *ClientConfig, _ *ServerConfig) {
				pc.LateLease = func(limits []table.LimitRequest, l Lease, epoch uint64) {
					if len(limits) != 1 || limits[0] != perMinute(7, 100) || epoch == 0 {
						t.Errorf("a late lease for %+v, epoch %d", limits, epoch)
					}
					back = append(back, l)
				}
			})
			defer x.close()
			synctest.Wait()
			c := GetCall(3)
			for i := range c.Checks {
				a := fill(c, i, 7, 1, perMinute(7, 100))
				a.LeaseWanted = 16
				if i < late {
					a.Deadline = time.Now().Add(10 * time.Millisecond)
				}
				x.client.Send(a)
			}
			c.Flush()
			time.Sleep(BatchTimeout / 2)
			close(hang)
			c.Wait()
			for i := range c.Checks {
				a := &c.Checks[i]
				if has := a.Lease.Hits == 16; has != (i >= late) || (!has && a.Lease != (Lease{})) || (a.Code == Decided) != (i >= late) {
					t.Errorf("%d late, check %d: code %d, %+v", late, i, a.Code, a.Lease)
				}
			}
			c.Release()
			if late == 3 {
				synctest.Wait() // nobody waited for that answer
			}
			if len(back) != late || (late > 0 && back[late-1] != (Lease{16, 100 * time.Millisecond, bucket.Receipt(late)})) {
				t.Errorf("%d late, told of %+v", late, back)
			}
			if s := x.client.Stats(); s.Leases.Load() != 3 || s.LeasesLost.Load() != uint64(late) {
				t.Errorf("%d late: %d leases, %d lost", late, s.Leases.Load(), s.LeasesLost.Load())
			}
		})
	}
}

// The remembered answer has the lease. So a repeated batch brings it once, and nothing is lent again.
func TestALeaseWhoseAnswerIsLostArrivesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leaseGranter{counters: newCounters()}
		x := newPair(t, l, nil)
		defer x.close()
		x.net.setFault(func(dial int, c net.Conn) (net.Conn, error) {
			if dial <= 2 {
				return cutAfter(c, -1, 40), nil // the answer breaks off
			}
			return c, nil
		})
		synctest.Wait()
		c := GetCall(2)
		for i := range c.Checks {
			a := fill(c, i, 7, 1, perMinute(7, 100))
			a.LeaseWanted = 64 * uint32(1-i)
			x.client.Send(a)
		}
		c.Wait()
		if c.Checks[0].Lease != (Lease{64, 100 * time.Millisecond, 1}) || c.Checks[1].Lease != (Lease{}) {
			t.Errorf("%+v and %+v", c.Checks[0].Lease, c.Checks[1].Lease)
		}
		if l.leases != 1 || x.server.Stats().Repeats.Load() != 2 || x.client.Stats().Leases.Load() != 1 {
			t.Errorf("lent %d times, %d repeats, %d leases arrived", l.leases, x.server.Stats().Repeats.Load(), x.client.Stats().Leases.Load())
		}
		// The unused hits go back.
		back := &c.Checks[1]
		back.Hits = -60
		back.Receipt = 1
		back.ReturnsLease = true
		back.LeaseWanted = 0
		x.client.Send(back)
		c.Wait()
		if back.Code != Decided || l.returned != 60 {
			t.Errorf("code %d, %d returned", back.Code, l.returned)
		}
		c.Release()
	})
}

// A member with another version of frames is refused before anything else is read, and learns why.
func TestAnotherVersionIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newCounters()
		x := newPair(t, d, nil)
		defer x.close()
		c := GetCall(1)
		defer c.Release()
		payload := batchTo(n1, 1, fill(c, 0, 7, 1, perMinute(7, 10)))
		payload[3]--
		if status, _, closed := sendRaw(t, x.net, post(BatchPath, payload)); status != 400 || !closed || d.total(7) != 0 {
			t.Errorf("status %d, hung up: %v, %d spent", status, closed, d.total(7))
		}
		sent := &x.client.firstStream.template
		sent.bytes[sent.frameAt+3]--
		if a := sendCheck(t, x.client, 7, 1, 10); a.Code == Decided || x.client.Healthy() || d.total(7) != 0 {
			t.Errorf("code %d, healthy %v", a.Code, x.client.Healthy())
		}
	})
}
