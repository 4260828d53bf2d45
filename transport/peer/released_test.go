package peer

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A cluster is upgraded node by node, so old and new nodes talk to each other.
// testdata/released.txt has what the first release sent and answered, byte by byte. This build must
// send the same request for the same checks, and answer the same request with the same bytes.
func TestFramesAreThoseOfTheFirstRelease(t *testing.T) {
	want, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	// Sequences begin with the number of lanes that this process has made.
	made := lanesMade.Load()
	defer lanesMade.Add(made)
	var got strings.Builder
	for _, secret := range []string{"", "secret"} {
		synctest.Test(t, func(t *testing.T) {
			lanesMade.Store(0)
			for _, c := range exchangeEverything(t, secret) {
				fmt.Fprintf(&got, "secret %q sent: %x\nsecret %q answered: %x\n", secret, c.sent, secret, c.answered)
			}
		})
	}
	wants, gots := strings.Split(string(want), "\n"), strings.Split(got.String(), "\n")
	if len(wants) != len(gots) {
		t.Fatalf("%d lines, want %d", len(gots), len(wants))
	}
	for i := range wants {
		if gots[i] != wants[i] {
			t.Errorf("line %d:\ngot  %s\nwant %s", i+1, gots[i], wants[i])
		}
	}
}

// exchangeEverything sends a packet of mail and one batch with checks of all sorts, and returns
// what went over each connection.
func exchangeEverything(t *testing.T, secret string) []*recording {
	var mu sync.Mutex
	var all []*recording
	packet := "a packet"
	x := newPair(t, allAnswers{newCounters()}, func(pc *PipeConfig, sc *ServerConfig) {
		pc.Auth, sc.Auth, pc.signs = NewAuth([]byte(secret), nil), NewAuth([]byte(secret), nil), true
		dial := pc.Dial
		pc.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := dial(ctx, addr)
			r := &recording{Conn: c}
			mu.Lock()
			all = append(all, r)
			mu.Unlock()
			return r, err
		}
		pc.NextMail = func(lane MailLane, dst []byte) []byte {
			if lane == MailUrgent {
				dst = append(dst, packet...)
				packet = ""
			}
			return dst
		}
		sc.Mail = func(Member, []byte) error { return nil }
	})
	synctest.Wait() // the packet has its answer, so the connection of the batch is the second
	c := GetCall(9)
	tokens := want(9, 10)
	tokens.Limit.Algorithm, tokens.Limit.Burst = bucket.TokenBucket, 20
	shadow := want(9, 5)
	shadow.Shadow, shadow.CountDenied = true, true
	shadow.ID.Entry++
	equal := fill(c, 0, 7, 1, want(7, 2))
	// three checks in one entry, as that release sends them
	equal.Relayed = &RelayItem{&Entry{Times: 3}, new(Answer)}
	for i, a := range []*Check{
		equal, nil, nil,
		fill(c, 3, 9, 2, tokens, shadow), fill(c, 4, 7, -1, want(7, 2)), fill(c, 5, 20, 1, want(20, 1)), fill(c, 6, 21, 1, want(21, 1)),
		fill(c, 7, 30, 1, want(30, 100)), fill(c, 8, 31, 0, want(31, 100)),
	} {
		if a == nil {
			continue
		}
		a.Epoch = uint64(300 + i/3)
		switch i {
		case 3:
			a.AllStates = true
		case 4:
			a.Receipt, a.ReturnsLease = 55, true
		case 5:
			a.HolderSilent, a.OnSplit = true, 2
		case 7:
			a.LeaseWanted = 60
		}
		x.pipe.Send(a)
	}
	c.Wait()
	c.Release()
	x.close()
	return all
}

// A recording is a connection that remembers what went over it.
type recording struct {
	net.Conn
	sent, answered []byte
}

func (c *recording) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.sent = append(c.sent, b[:n]...)
	return n, err
}

func (c *recording) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.answered = append(c.answered, b[:n]...)
	return n, err
}

// allAnswers is a decider that gives each sort of answer.
type allAnswers struct{ *counters }

func (d allAnswers) Decide(now bucket.Instant, e *Entry, a *Answer) {
	d.counters.Decide(now, e, a)
	if e.LeaseWanted > 0 {
		a.Lease = Lease{Hits: 3, TTL: 50 * time.Millisecond, Receipt: 77}
	}
	switch e.Partition {
	case 20:
		*a = Answer{Code: Moved, Holder: "n2", HoldEpoch: 9, Via: transport.ViaHolder}
	case 21:
		*a = Answer{Code: TryAgain}
	}
}
