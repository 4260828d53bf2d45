package conformance

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet"
	"github.com/stint-limiter/stint/transport/peer/peernet"
)

// A network is an in-memory network without latency, so a request takes no simulated time.
type network struct {
	streams *peernet.Net
	gossip  gossipnet.MemNet
}

func newNetwork() *network {
	return &network{streams: peernet.New(rand.New(rand.NewPCG(1, 1)))}
}

// A host is one address of a network. It implements server.Network.
type host struct {
	network *network
	address string
}

func (h host) Listen(address string) (net.Listener, error) {
	listener, err := h.network.streams.Listen(address)
	return tcpListener{listener}, err
}

func (h host) Dial(ctx context.Context, address string) (net.Conn, error) {
	return h.network.streams.Dialer(h.address)(ctx, address)
}

func (h host) ListenGossip(address string) (memberlist.NodeAwareTransport, error) {
	return h.network.gossip.Listen(netip.MustParseAddrPort(address))
}

// A tcpListener gives its connections TCP addresses, from which servers take the client's IP.
type tcpListener struct{ net.Listener }

func (l tcpListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	remote := conn.RemoteAddr().String()
	ip := net.ParseIP(remote[:strings.LastIndex(remote, ":")])
	return tcpConn{peernet.AsSocket(conn), &net.TCPAddr{IP: ip, Port: 1}}, nil
}

type tcpConn struct {
	peernet.Socket
	remote *net.TCPAddr
}

func (c tcpConn) RemoteAddr() net.Addr { return c.remote }
