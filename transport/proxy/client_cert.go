package proxy

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
)

// The headers in which a proxy that terminates TLS passes on the client's certificate (RFC 9440).
const (
	clientCertHeader      = "Client-Cert"
	clientCertChainHeader = "Client-Cert-Chain"
)

// clientCerts handles the certificates of the API's clients. It is nil without Config.ClientCerts.
type clientCerts struct {
	log              *slog.Logger
	missing, invalid *refusalCounter
}

func newClientCerts(enabled bool, log *slog.Logger) *clientCerts {
	if !enabled {
		return nil
	}
	return &clientCerts{log: log, missing: newRefusalCounter(), invalid: newRefusalCounter()}
}

// setHeader tells the backend the verified certificate, if there is one, and nothing else.
func (c *clientCerts) setHeader(r *http.Request) {
	if c == nil {
		return
	}
	c.removeHeaders(r.Header)
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		leaf := r.TLS.VerifiedChains[0][0]
		r.Header[clientCertHeader] = []string{":" + base64.StdEncoding.EncodeToString(leaf.Raw) + ":"}
	}
}

func (c *clientCerts) removeHeaders(h http.Header) {
	if c != nil {
		delete(h, clientCertHeader)
		delete(h, clientCertChainHeader)
	}
}

// recordHandshake counts a closed connection whose handshake failed because of its certificate.
func (c *clientCerts) recordHandshake(closed net.Conn) {
	secure, ok := closed.(*tls.Conn)
	if c == nil || !ok {
		return
	}
	err := secure.Handshake() // it has already run, so this only returns its result
	var counter *refusalCounter
	switch _, isInvalid := errors.AsType[*tls.CertificateVerificationError](err); {
	case isInvalid:
		counter = c.invalid
	// crypto/tls has no type for it
	case err != nil && strings.Contains(err.Error(), "didn't provide a certificate"):
		counter = c.missing
	default:
		return
	}
	counter.add(func() {
		c.log.Warn("client certificate refused", "client", closed.RemoteAddr().String(), "error", err,
			"hint", "clients need a valid certificate from a CA in --listen-client-ca")
	})
}

func (c *clientCerts) stats() map[string]uint64 {
	if c == nil {
		return nil
	}
	return map[string]uint64{"missing": c.missing.count.Load(), "invalid": c.invalid.count.Load()}
}
