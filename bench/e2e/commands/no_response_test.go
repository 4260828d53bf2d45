//go:build e2e

package commands

import (
	"net"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// If a node is unreachable, the command reports the cause once, with a hint for that cause.
func TestUnreachableNode(t *testing.T) {
	t.Parallel()
	// accepts connections but never responds, like a stalled process
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	n := kit.StartCluster(t, 1).Nodes[0]
	for _, x := range []struct{ command, says string }{
		{"members --admin 127.0.0.1:1", "request to http://127.0.0.1:1/v1/members: connection refused (is a node running there? start one with: stint serve)"},
		{"health --admin " + silent.Addr().String(), "/readyz: no response within 1s (the node may be stalled, or a firewall may be dropping packets)"},
		{"check k 5/1m --timeout 1ms --addr " + silent.Addr().String(), "/v1/check: no response within 1.001s ("},
		{"members --admin " + n.Checks(), "is this a node's admin port"},
		{"check k 5/1m --addr " + n.Admin(), "is this a node's check port"},
	} {
		out, code := kit.Stint(t, strings.Fields(x.command)...)
		if (code != kit.ExitUnavailable && code != kit.ExitFailed) || !strings.Contains(out, x.says) || strings.Count(out, "http://") != 1 {
			t.Errorf("%s: exit %d: %s; want a failure with %q and one URL", x.command, code, out, x.says)
		}
	}
}
