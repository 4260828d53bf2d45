package client

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
)

// setTLSDefaults replaces cfg.TLS with a copy that has the defaults.
func (cfg *Config) setTLSDefaults() {
	if cfg.TLS == nil {
		cfg.TLS = new(tls.Config)
	}
	cfg.TLS = cfg.TLS.Clone()
	if cfg.TLS.ClientSessionCache == nil {
		// Session resumption halves the work of a reconnect.
		cfg.TLS.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	}
	cfg.TLS.NextProtos = []string{"http/1.1"}
}

// connect opens a connection to a node, with TLS if its address says so.
func (n *node) connect(ctx context.Context) (net.Conn, error) {
	cfg := &n.c.cfg
	conn, err := n.dial(ctx)
	if err != nil || !n.secure {
		return conn, err
	}
	settings := cfg.TLS
	if settings.ServerName == "" {
		settings = settings.Clone()
		settings.ServerName, _, _ = net.SplitHostPort(n.hostPort) // validated by New
	}
	secure := tls.Client(conn, settings)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return secure, nil
}
