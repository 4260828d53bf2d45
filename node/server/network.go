package server

import (
	"context"
	"fmt"
	"net"

	"github.com/hashicorp/memberlist"
)

// A Network replaces the sockets of the operating system, for example to run whole clusters in one
// process in simulated time. The proxy's connections to backends have proxy.Config.Dial instead.
type Network interface {
	// Listen opens a TCP port.
	Listen(address string) (net.Listener, error)
	// Dial connects to the peer port of another node. The error for a refused connection must wrap
	// syscall.ECONNREFUSED.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// ListenGossip opens the gossip port.
	ListenGossip(address string) (memberlist.NodeAwareTransport, error)
}

func (c *Config) listenTCP(address string) (net.Listener, error) {
	if c.Network != nil {
		return c.Network.Listen(address)
	}
	// With multipath TCP, the kernel is slow to empty the accept queue. See package acceptqueue.
	var lc net.ListenConfig
	lc.SetMultipathTCP(false)
	return lc.Listen(context.Background(), "tcp", address)
}

// gossipTransport returns nil if gossip opens its own sockets.
func (c *Config) gossipTransport() (memberlist.NodeAwareTransport, error) {
	if c.Network == nil {
		return nil, nil
	}
	transport, err := c.Network.ListenGossip(hostPort(c.GossipBind, c.Port+GossipOffset))
	if err != nil {
		return nil, fmt.Errorf("listen for gossip: %w", err)
	}
	return transport, nil
}
