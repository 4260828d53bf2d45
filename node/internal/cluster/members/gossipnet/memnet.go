package gossipnet

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

// MemNet is an in-memory gossip network for tests. It uses no sockets, so it works under
// testing/synctest, and a test can break links. The zero value is ready to use.
type MemNet struct {
	mu    sync.Mutex
	hosts map[netip.AddrPort]*memHost
	link  func(from, to netip.AddrPort, tcp bool) bool // reports whether a link works; nil: all do
}

// Link sets which links work, for each direction; nil: all do. On a broken link, packets are lost
// and dials time out. Open streams continue.
func (n *MemNet) Link(works func(from, to netip.AddrPort) bool) {
	if works == nil {
		n.Ports(nil)
		return
	}
	n.Ports(func(from, to netip.AddrPort, _ bool) bool { return works(from, to) })
}

// Ports is like Link, but distinguishes packets from streams.
func (n *MemNet) Ports(works func(from, to netip.AddrPort, tcp bool) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.link = works
}

// Listen returns the transport of a node at an address. It fails if the address is taken.
func (n *MemNet) Listen(addr netip.AddrPort) (memberlist.NodeAwareTransport, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts == nil {
		n.hosts = map[netip.AddrPort]*memHost{}
	}
	if n.hosts[addr] != nil {
		return nil, fmt.Errorf("cannot listen on %s: address already in use", addr)
	}
	h := &memHost{net: n, addr: addr, packets: make(chan *memberlist.Packet, 1024), streams: make(chan net.Conn)}
	h.up, h.stop = context.WithCancel(context.Background())
	n.hosts[addr] = h
	return h, nil
}

// route returns the host that listens at an address, nil if there is none, and whether the link to
// it works.
func (n *MemNet) route(from, to netip.AddrPort, tcp bool) (*memHost, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[to], n.link == nil || n.link(from, to, tcp)
}

type memHost struct {
	memberlist.NodeAwareTransport // nil; memberlist calls only the methods below

	net     *MemNet
	addr    netip.AddrPort
	packets chan *memberlist.Packet
	streams chan net.Conn
	up      context.Context // ends with Shutdown
	stop    context.CancelFunc
}

func (h *memHost) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return h.addr.Addr().AsSlice(), int(h.addr.Port()), nil
}

func (h *memHost) PacketCh() <-chan *memberlist.Packet { return h.packets }
func (h *memHost) StreamCh() <-chan net.Conn           { return h.streams }

func (h *memHost) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	now := time.Now()
	to, err := netip.ParseAddrPort(a.Addr)
	if peer, works := h.net.route(h.addr, to, false); peer != nil && works {
		select {
		case peer.packets <- &memberlist.Packet{Buf: bytes.Clone(b), From: net.UDPAddrFromAddrPort(h.addr), Timestamp: now}:
		default: // the packet is lost, as with a full socket buffer
		}
	}
	return now, err
}

func (h *memHost) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	to, err := netip.ParseAddrPort(a.Addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(h.up, timeout)
	defer cancel()
	err = os.ErrDeadlineExceeded
	if peer, works := h.net.route(h.addr, to, true); !works {
		<-ctx.Done()
	} else if peer == nil {
		err = syscall.ECONNREFUSED
	} else {
		here, there := net.Pipe()
		select {
		case peer.streams <- closeWith(peer.up, there):
			return closeWith(h.up, here), nil
		case <-peer.up.Done():
			err = syscall.ECONNREFUSED
		case <-ctx.Done():
		}
	}
	return nil, fmt.Errorf("cannot reach %s: %w", to, err)
}

func (h *memHost) Shutdown() error {
	h.stop()
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.net.hosts[h.addr] == h {
		delete(h.net.hosts, h.addr)
	}
	return nil
}
