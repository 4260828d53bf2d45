package node

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"

	"github.com/stint-limiter/stint/transport"
)

// links are a node's connections to other members. A test can cut them: then sent bytes vanish, and
// new connections do not open. Gossip is not cut.
type links struct {
	connect dialFunc

	mu  sync.Mutex      // protects following fields
	cut map[string]bool // by address
	all []*cuttableConn
}

type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

func newLinks(connect dialFunc) *links { return &links{connect: connect, cut: map[string]bool{}} }

type cuttableConn struct {
	net.Conn
	links *links
	to    string
}

func (l *links) dial(ctx context.Context, addr string) (net.Conn, error) {
	l.mu.Lock()
	silent := l.cut[addr]
	l.mu.Unlock()
	if silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	conn, err := l.connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	c := &cuttableConn{conn, l, addr}
	l.mu.Lock()
	l.all = append(l.all, c)
	l.mu.Unlock()
	return c, nil
}

func (c *cuttableConn) Write(b []byte) (int, error) {
	c.links.mu.Lock()
	silent := c.links.cut[c.to]
	c.links.mu.Unlock()
	if silent {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (l *links) set(addr string, cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut[addr] = cut
}

// cutLink cuts or repairs the link between two nodes.
func cutLink(a, b *testNode, cut bool) {
	a.links.set(b.ln.Addr().String(), cut)
	b.links.set(a.ln.Addr().String(), cut)
}

// One of three links is down, and gossip has not noticed. The third node relays checks. No node
// claims partitions, and no hit is lost.
func TestOneLinkDown(t *testing.T) {
	onSimulatedNetwork(t, func(t *testing.T, nw *testNetwork) {
		nodes := nw.startThree(t)
		a := nodes[0]
		b := nodes[1]
		c := nodes[2]
		waitSettled(t, a, b, c)
		l := spendThree(t, keyCount, a, b, c)
		waitReplicated(t, a, b, c)
		claims := countClaims(a, b, c)
		cutLink(a, b, true)
		checkRemembered(t, keyCount, l, a, b, c)
		over := 0
		for k := range keyCount {
			for _, n := range []*testNode{a, b, a, b} {
				d := decideOn(n, 1, fmt.Sprint("key", k), l)
				if d.Via != transport.ViaHolder {
					t.Fatalf("key %d at %s: %+v; want a decision by the holder", k, n.Name(), d)
				}
				if d.Allowed {
					over++
				}
			}
		}
		// Each key had two hits left. Some hits may count twice, because the link was cut before
		// the response.
		if over > 2*keyCount || over < 2*keyCount-2 {
			t.Errorf("%d hits admitted, %d were left", over, 2*keyCount)
		}
		if a.Stats().Relayed+b.Stats().Relayed == 0 {
			t.Error("nothing was relayed")
		}
		if copied, reset := claims(); copied+reset != 0 {
			t.Errorf("%d partitions were claimed that their holders still held", copied+reset)
		}
		cutLink(a, b, false)
		waitSettled(t, a, b, c)
	})
}
