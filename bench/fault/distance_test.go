//go:build e2e

package fault

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// Nothing listens on the hosts, so a connection is refused after exactly one round trip.
func TestSeparate(t *testing.T) {
	separated := func(t *testing.T, d Distance) *Net {
		n, err := NewNet(t.Context(), 2)
		if err == nil {
			t.Cleanup(func() { n.Close() })
			err = n.Separate(t.Context(), d)
		}
		if errors.Is(err, ErrNoNet) {
			prereq.Missing(t, "%v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	refused := func(ip string, timeout time.Duration) bool {
		_, err := net.DialTimeout("tcp", net.JoinHostPort(ip, "7070"), timeout)
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	t.Run("latency", func(t *testing.T) {
		const rtt = 400 * time.Millisecond
		n := separated(t, Distance{RTT: rtt})
		if refused(n.RemoteAddress(), rtt/2) {
			t.Error("the far address responded within half a round trip")
		}
		if !refused(n.RemoteAddress(), time.Minute) || n.Crossed() == 0 {
			t.Errorf("the far address did not respond through the relay, which carried %d bytes", n.Crossed())
		}
	})
	t.Run("loss", func(t *testing.T) {
		n := separated(t, Distance{Loss: 100})
		if refused(n.RemoteAddress(), 200*time.Millisecond) {
			t.Error("the far address responded although all packets are lost")
		}
		if !refused(n.Hosts[0].IP, time.Minute) {
			t.Error("the near address did not respond")
		}
	})
}
