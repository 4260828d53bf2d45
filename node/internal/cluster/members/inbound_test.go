package members

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet/gossiptest"
	"github.com/stint-limiter/stint/transport/budget"
)

// An untrusted client's idle stream is closed when its connection slot is needed, so members can
// still join.
func TestInboundStreamsAreLimited(t *testing.T) {
	streams := budget.NewShare("gossip", "connections", 2, nil)
	m := onLoopback(t, "n0", 1, func(c *Config) { c.Streams, c.Timing.Dial = streams, patience })
	var silent []net.Conn
	for range 2 {
		c, err := net.Dial("tcp", m.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		silent = append(silent, c)
	}
	await(t, onLoopback(t, "n1", 2, nil, m), patience, func(v *View) bool { return live(v) == 2 })
	if _, err := silent[0].Read(make([]byte, 1)); err == nil || streams.Stats().Ended == 0 {
		t.Errorf("the first silent stream says %v, want its end; %+v", err, streams.Stats())
	}
}

// A node takes no memory for what the streams of untrusted clients claim, and goes on serving
// members, with and without a secret.
func TestOversizedHeadersAllocateNothing(t *testing.T) {
	for _, secret := range []string{"", "a secret"} {
		t.Run(fmt.Sprintf("secret=%q", secret), func(t *testing.T) {
			m := onLoopback(t, "n0", 1, func(c *Config) { c.Secret = []byte(secret) })
			message := gossiptest.WithLabel(gossiptest.Compress(gossiptest.StateHeader(1<<20, 20<<20)))
			if secret != "" {
				message = gossiptest.WithLabel(gossiptest.Encrypt(t, gossipKey([]byte(secret)), gossiptest.Compress(gossiptest.StateHeader(1<<20, 20<<20))))
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range 20 {
				c, err := net.Dial("tcp", m.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				c.Write(message)
				c.SetReadDeadline(time.Now().Add(patience))
				if _, err := io.ReadAll(c); err != nil { // the node closes the connection
					t.Error(err)
				}
				c.Close()
			}
			runtime.ReadMemStats(&after)
			if took := after.TotalAlloc - before.TotalAlloc; took > 32<<20 {
				t.Errorf("20 streams of %d bytes took %d MiB", len(message), took>>20)
			}
			n1 := onLoopback(t, "n1", 2, func(c *Config) { c.Secret = []byte(secret) }, m)
			await(t, n1, patience, func(v *View) bool { return live(v) == 2 })
		})
	}
}
