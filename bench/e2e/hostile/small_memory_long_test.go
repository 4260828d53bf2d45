//go:build e2e && long

package hostile

import (
	"fmt"
	"testing"
)

// A node runs under a small memory limit with a full table, a secret, a data directory and all ports. It
// stays alive, decides correctly and responds to health checks within a second while untrusted
// clients hold connections: on each port with each method, and then on all at once.
func TestUntrustedClientsInSmallMemory(t *testing.T) {
	for _, mib := range []int{256, 1024} {
		memory := fmt.Sprint(mib, "m")
		t.Run(memory, func(t *testing.T) {
			newSmallNode(t, mib, true).holdEachPort("checks", "peers", "gossip", "admin", "grpc", "resp", "api")
		})
		t.Run(memory+" with the usual ports", func(t *testing.T) { // fewer ports leave memory for more entries
			newSmallNode(t, mib, false).holdEachPort("checks", "peers", "gossip", "admin")
		})
	}
	t.Run("512m with an empty table", func(t *testing.T) { // the ports then borrow most of its memory
		c := newSmallNode(t, 512, true)
		c.exhaustKeys()
		c.holdInTurn("checks", "grpc", "resp", "api")
	})
}
