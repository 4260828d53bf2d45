//go:build e2e && long

package hostile

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A node in a small container, with a full table, a secret, a data directory and all ports, stays
// alive, decides rightly and answers health within a second, while strangers hold each port in
// turn, each way by itself, and then all at once.
func TestStrangersInSmallMemory(t *testing.T) {
	d := kit.NewDocker(t)
	for _, memory := range []string{"256m", "1g"} {
		t.Run(memory, func(t *testing.T) {
			newSmallNode(t, d, memory, true).withstands("checks", "peers", "gossip", "admin", "grpc", "resp", "api")
		})
		t.Run(memory+" with the usual ports", func(t *testing.T) { // with fewer ports there are more lines
			newSmallNode(t, d, memory, false).withstands("checks", "peers", "gossip", "admin")
		})
	}
}
