package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pires/go-proxyproto"
	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// A TCP load balancer sends a PROXY protocol header before the client's first byte, and so before
// the TLS handshake. The header is read on the connection's own goroutine, so a slow sender never
// delays Accept. Until then, the connection counts against the budget and can be evicted like any
// other that has sent no request.

const (
	// proxyHeaderTimeout is how long a load balancer may take to send the header.
	proxyHeaderTimeout = 10 * time.Second
	// maxProxyHeaderV1 is the longest version 1 header that the specification allows.
	maxProxyHeaderV1 = 107
	// refusalLogInterval is the minimum time between log messages about one cause of refusals.
	refusalLogInterval = time.Minute
)

// parseLoadBalancers parses Config.ProxyProtocolFrom.
func parseLoadBalancers(list []string) ([]netip.Prefix, error) {
	var parsed []netip.Prefix
	for _, text := range list {
		network, ok := caller.ParseNetwork(text)
		if !ok {
			return nil, fmt.Errorf("proxy-protocol-from %q: want the IP address or CIDR of a load balancer, such as 10.0.0.0/24", text)
		}
		parsed = append(parsed, network)
	}
	return parsed, nil
}

type networks []netip.Prefix

func (list networks) havePeerOf(conn net.Conn) bool {
	peer := caller.ParseAddr(conn.RemoteAddr().String())
	return slices.ContainsFunc(list, func(network netip.Prefix) bool { return network.Contains(peer) })
}

// A refusalCounter counts the connections that were closed for one cause, and logs a sample.
type refusalCounter struct {
	count  atomic.Uint64
	sample rate.Sometimes
}

func newRefusalCounter() *refusalCounter {
	return &refusalCounter{sample: rate.Sometimes{Interval: refusalLogInterval}}
}

func (r *refusalCounter) add(log func()) {
	r.sample.Do(log)
	r.count.Add(1)
}

// proxyProtocol holds the settings and counters of the PROXY protocol. It is nil if that is off.
type proxyProtocol struct {
	loadBalancers networks
	log           *slog.Logger

	accepted, local                      atomic.Uint64
	missing, invalid, timeout, untrusted *refusalCounter
}

func newProxyProtocol(loadBalancers []netip.Prefix, log *slog.Logger) *proxyProtocol {
	if len(loadBalancers) == 0 {
		return nil
	}
	if slices.ContainsFunc(loadBalancers, func(network netip.Prefix) bool { return network.Bits() == 0 }) {
		log.Warn("PROXY protocol is accepted from every address",
			"hint", "any client that reaches the port can spoof its address; list only your load balancers in --proxy-protocol-from")
	}
	return &proxyProtocol{
		loadBalancers: loadBalancers,
		log:           log,
		missing:       newRefusalCounter(),
		invalid:       newRefusalCounter(),
		timeout:       newRefusalCounter(),
		untrusted:     newRefusalCounter(),
	}
}

func (p *proxyProtocol) stats() map[string]uint64 {
	if p == nil {
		return nil
	}
	return map[string]uint64{
		"accepted":  p.accepted.Load(),
		"local":     p.local.Load(),
		"missing":   p.missing.count.Load(),
		"invalid":   p.invalid.count.Load(),
		"timeout":   p.timeout.count.Load(),
		"untrusted": p.untrusted.count.Load(),
	}
}

// A preamble is the state of the PROXY protocol on one connection.
type preamble struct {
	protocol         *proxyProtocol
	conn             net.Conn
	fromLoadBalancer bool // the connection must start with a header; any other must not

	once    sync.Once // reads the header, and sets the following fields
	client  net.Addr
	isNamed bool // client is from the header, and is not the load balancer
	err     error
	pending []byte // what was read beyond the header

	started bool // Read has returned the first bytes of a direct connection
}

// newPreamble returns nil if the PROXY protocol is off. It does not block.
func (p *proxyProtocol) newPreamble(conn net.Conn) *preamble {
	if p == nil {
		return nil
	}
	return &preamble{protocol: p, conn: conn, fromLoadBalancer: p.loadBalancers.havePeerOf(conn), client: conn.RemoteAddr()}
}

// clientAddr waits for the header, and returns the client's address. http.Server asks for it before
// it sets any deadline, so readHeader may set and clear its own.
func (p *preamble) clientAddr() net.Addr {
	if p.fromLoadBalancer {
		p.once.Do(p.readHeader)
	}
	return p.client
}

// Read reads what the client has sent.
func (p *preamble) Read(b []byte) (int, error) {
	if !p.fromLoadBalancer {
		return p.readDirect(b)
	}
	p.once.Do(p.readHeader)
	if p.err != nil {
		return 0, p.err
	}
	if len(p.pending) == 0 {
		return p.conn.Read(b)
	}
	n := copy(b, p.pending)
	p.pending = p.pending[n:]
	return n, nil
}

// readDirect reads from a peer that is not a listed load balancer. A header from it would fail
// anyway, as invalid HTTP or TLS. Recognizing it tells the operator which address to list.
func (p *preamble) readDirect(b []byte) (int, error) {
	if p.err != nil {
		return 0, p.err
	}
	n, err := p.conn.Read(b)
	if p.started || n == 0 {
		return n, err
	}
	p.started = true
	if startsWithProxyHeader(b[:n]) {
		p.refuse(p.protocol.untrusted, errors.New("the peer is not a listed load balancer"),
			"if it is one, add its address to --proxy-protocol-from")
		return 0, p.err
	}
	return n, err
}

// startsWithProxyHeader is false for any valid HTTP request, even one with the method PROXY.
func startsWithProxyHeader(b []byte) bool {
	return bytes.HasPrefix(b, []byte("PROXY TCP")) || bytes.HasPrefix(b, []byte("PROXY UNKNOWN")) || bytes.HasPrefix(b, proxyproto.SIGV2)
}

func (p *preamble) readHeader() {
	_ = p.conn.SetReadDeadline(time.Now().Add(proxyHeaderTimeout))
	defer func() { _ = p.conn.SetReadDeadline(time.Time{}) }()

	const hint = "enable the PROXY protocol at the load balancer, or remove its address from --proxy-protocol-from"
	in := bufio.NewReaderSize(p.conn, 256)
	if _, err := in.Peek(1); err != nil && !socket.IsTimeout(err) {
		p.err = io.EOF // a TCP health check connects and closes
		return
	} else if err != nil {
		p.refuse(p.protocol.timeout, err, hint)
		return
	}
	header, err := parseProxyHeader(in)
	switch {
	case socket.IsTimeout(err):
		p.refuse(p.protocol.timeout, err, hint)
		return
	case errors.Is(err, proxyproto.ErrNoProxyProtocol):
		p.refuse(p.protocol.missing, err, hint)
		return
	case err != nil:
		p.refuse(p.protocol.invalid, err, "the load balancer must send version 1 or 2 of the PROXY protocol")
		return
	}
	p.pending, _ = in.Peek(in.Buffered())
	client, _, isTCP := header.TCPAddrs()
	if !isTCP || header.Command.IsLocal() { // a health check, or a client without an IP address
		p.protocol.local.Add(1)
		return
	}
	p.client, p.isNamed = client, true
	p.protocol.accepted.Add(1)
}

// parseProxyHeader waits for the end of a version 1 header, because the library rejects one that
// arrives in several TCP segments.
func parseProxyHeader(in *bufio.Reader) (*proxyproto.Header, error) {
	for size := 1; size <= maxProxyHeaderV1; size++ {
		start, err := in.Peek(size)
		if err != nil {
			return nil, err
		}
		if isV1 := bytes.HasPrefix(start, proxyproto.SIGV1) || bytes.HasPrefix(proxyproto.SIGV1, start); !isV1 {
			break
		}
		if start[size-1] != '\n' {
			continue
		}
		if header := parseMixedFamilies(string(start)); header != nil {
			_, err := in.Discard(size)
			return header, err
		}
		break
	}
	return proxyproto.Read(in)
}

// parseMixedFamilies parses a version 1 header with an IPv4 and an IPv6 address, and returns nil for
// any other. The specification forbids it, but nginx sends it when it takes the client's address from
// a PROXY protocol header itself.
func parseMixedFamilies(line string) *proxyproto.Header {
	fields := strings.Split(strings.TrimSuffix(line, "\r\n"), " ")
	if len(fields) != 6 || (fields[1] != "TCP4" && fields[1] != "TCP6") {
		return nil
	}
	source, sourceErr := netip.ParseAddrPort(net.JoinHostPort(fields[2], fields[4]))
	destination, destinationErr := netip.ParseAddrPort(net.JoinHostPort(fields[3], fields[5]))
	if sourceErr != nil || destinationErr != nil || source.Addr().Is4() == destination.Addr().Is4() {
		return nil
	}
	return &proxyproto.Header{
		Version:           1,
		Command:           proxyproto.PROXY,
		TransportProtocol: proxyproto.TCPv6,
		SourceAddr:        net.TCPAddrFromAddrPort(source),
		DestinationAddr:   net.TCPAddrFromAddrPort(destination),
	}
}

// refuse makes all reads return EOF, so that the server closes the connection without a response.
func (p *preamble) refuse(counter *refusalCounter, cause error, hint string) {
	p.err = io.EOF
	counter.add(func() {
		p.protocol.log.Warn("PROXY protocol connection refused", "peer", p.conn.RemoteAddr().String(), "error", cause, "hint", hint)
	})
}

// isBehindLoadBalancer reports whether r arrived on a connection with a PROXY protocol header.
func (p *Proxy) isBehindLoadBalancer(r *http.Request) bool { return p.preambleOf(r) != nil }

// preambleOf returns nil unless r arrived on a connection with a PROXY protocol header.
func (p *Proxy) preambleOf(r *http.Request) *preamble {
	if p.conns.proxyProtocol == nil {
		return nil
	}
	if c, _ := r.Context().Value(connKey{}).(*conn); c != nil && c.preamble.fromLoadBalancer {
		return c.preamble
	}
	return nil
}

// hasUntrustedPeer reports whether no policy may treat the peer of r as a proxy. A TCP load balancer
// passes on whatever headers its client writes. So only a client in a range of trusted_proxies is
// trusted, such as a CDN. `private` or a number of proxies is not enough, because either may have been
// written for the load balancer itself.
func (p *Proxy) hasUntrustedPeer(r *http.Request) bool {
	header := p.preambleOf(r)
	if header == nil {
		return false
	}
	peer := caller.ParseAddr(r.RemoteAddr)
	listsPeer := func(one *policy.Policy) bool { return one.Identity().ClientIP.Lists(peer) }
	return !header.isNamed || !slices.ContainsFunc(p.door.Policies(), listsPeer)
}
