package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/sys/socket"
)

// A dialer connects to backends over TCP, TLS and Unix sockets. It looks them up by address,
// because http.Transport passes only a host and a port.
type dialer struct {
	backends map[string]*backend // by backend.address
	cas      *caBundle
	dial     dialFunc
	// handshakeTimeout returns how long a backend may take for TLS.
	handshakeTimeout func(*backend) time.Duration
	freeDescriptor   func()       // frees a file descriptor if the budget has none
	connecting       atomic.Int64 // connections and handshakes in progress
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// connect opens a connection without TLS, and records that the backend is alive.
func (d *dialer) connect(ctx context.Context, network, address string) (net.Conn, error) {
	x := d.backends[address]
	if x.socket != "" {
		network, address = "unix", x.socket
	}
	d.connecting.Add(1)
	defer d.connecting.Add(-1)
	d.freeDescriptor()
	c, err := d.dial(ctx, network, address)
	if err == nil {
		x.lastSeen.Store(time.Now().UnixNano())
	}
	return c, err
}

// connectTo connects to a backend, with TLS if its URL says so.
func (d *dialer) connectTo(ctx context.Context, x *backend, protocols ...string) (net.Conn, error) {
	if x.url.Scheme == "https" {
		return d.handshake(ctx, "tcp", x.address, protocols...)
	}
	return d.connect(ctx, "tcp", x.address)
}

// errOnlyHTTP1 says that a backend does not speak HTTP/2.
var errOnlyHTTP1 = errors.New("the backend supports only HTTP/1.1")

func (d *dialer) connectHTTP2(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := d.handshake(ctx, network, address, "h2", "http/1.1")
	if err != nil {
		return nil, err
	}
	if c.(*tls.Conn).ConnectionState().NegotiatedProtocol != "h2" {
		_ = c.Close()
		return nil, errOnlyHTTP1
	}
	detectDeadPeer(c.(*tls.Conn).NetConn())
	return c, nil
}

func (d *dialer) connectCleartextHTTP2(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := d.connect(ctx, network, address)
	detectDeadPeer(c)
	return c, err
}

// detectDeadPeer makes a connection fail soon after the remote host disappears, even while it is idle.
// It relies on the remote kernel, which responds even if the backend is too busy to read. An HTTP/2 ping
// cannot tell these apart. Nor can giveUpAfter, once the backend's receive buffer is full.
func detectDeadPeer(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: probeInterval, Interval: probeInterval, Count: probesToDeath})
	var watch func()
	watch = func() {
		switch isDead, err := isUnacknowledged(tcp, probesToDeath*probeInterval); {
		case err != nil: // it is closed
		case isDead:
			socket.Abort(tcp)
			_ = tcp.Close()
		default:
			time.AfterFunc(probeInterval, watch)
		}
	}
	time.AfterFunc(probeInterval, watch)
}

// handshake connects with TLS.
func (d *dialer) handshake(ctx context.Context, network, address string, protocols ...string) (net.Conn, error) {
	raw, err := d.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return d.secure(ctx, raw, address, d.handshakeTimeout(d.backends[address]), protocols...)
}

// secure performs the TLS handshake, and verifies the backend's certificate.
func (d *dialer) secure(ctx context.Context, raw net.Conn, address string, timeout time.Duration, protocols ...string) (net.Conn, error) {
	d.connecting.Add(1)
	defer d.connecting.Add(-1)
	settings := d.cas.settings.Load().Clone()
	settings.ServerName, _, _ = net.SplitHostPort(address)
	settings.NextProtos = protocols
	conn := tls.Client(raw, settings)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, &handshakeError{address, settings.ServerName, timeout, err}
	}
	d.backends[address].speaksTLS.Store(true)
	return conn, nil
}

// A handshakeError explains a failed TLS handshake and how to fix it. The backend has not seen the
// request.
type handshakeError struct {
	address, host string
	timeout       time.Duration
	err           error
}

func (e *handshakeError) Unwrap() error { return e.err }

func (e *handshakeError) Error() string {
	var authority x509.UnknownAuthorityError
	var name x509.HostnameError
	var certificate x509.CertificateInvalidError
	var noTLS tls.RecordHeaderError
	why, do := e.err.Error(), "check the backend's log"
	switch {
	case errors.As(e.err, &authority):
		why, do = "certificate signed by unknown authority", "pass the CA certificate with --backend-ca"
		if authority.Cert != nil {
			why += fmt.Sprintf(" %q", authority.Cert.Issuer)
		}
	case errors.As(e.err, &name):
		why, do = name.Error(), fmt.Sprintf("use a name from the certificate in the backend's URL, or give the backend a certificate for %s", e.host)
	case errors.As(e.err, &certificate) && certificate.Reason == x509.Expired:
		why, do = certificate.Error(), "renew the backend's certificate, or correct this machine's clock"
	case errors.As(e.err, &certificate):
		why, do = certificate.Error(), "replace the backend's certificate"
	case errors.As(e.err, &noTLS):
		why, do = "the backend does not use TLS", "use http://"+e.address
	case errors.Is(e.err, context.DeadlineExceeded):
		why, do = fmt.Sprintf("handshake timed out (--connect-timeout is %v)", e.timeout), "if the backend does not use TLS, use http://"+e.address
	}
	return fmt.Sprintf("TLS with %s: %s: %s", e.address, why, do)
}
