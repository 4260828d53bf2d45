package ledger

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/client"
)

// applicationIP returns the host of an application of clientDoor. It outlives the crash of a node.
func applicationIP(index int) string { return fmt.Sprintf("192.0.2.%d", 51+index) }

// A goClient is the Go client of such an application.
type goClient struct {
	*client.Client
	isUnplugged atomic.Bool
}

// newClient returns a client of all nodes that get requests.
func (c *cluster) newClient(s *scenario, index int) *client.Client {
	own := new(goClient)
	config := client.Config{Log: logOf(applicationIP(index))}
	config.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		if own.isUnplugged.Load() {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ENETUNREACH}
		}
		conn, err := c.network.Host(applicationIP(index)).Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return &clientConn{Conn: conn, of: own}, nil
	}
	for _, n := range c.nodes[:s.Nodes] {
		config.Addrs = append(config.Addrs, n.address(server.DefaultPort))
	}
	own.Client = must(client.New(config))
	c.clients = append(c.clients, own)
	return own.Client
}

// A clientConn delivers nothing from its first write while the client is unplugged. A cut link would not do,
// because the network may deliver its packets when it heals.
type clientConn struct {
	net.Conn
	of     *goClient
	isDead atomic.Bool
}

func (c *clientConn) Write(b []byte) (int, error) {
	if c.of.isUnplugged.Load() {
		c.isDead.Store(true)
	}
	if c.isDead.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
