package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/resources"
	"github.com/stint-limiter/stint/node/internal/wait"
	"github.com/stint-limiter/stint/transport/httpserver"
)

// certificateLook is how often the node looks at the files of its certificate. Programs that renew certificates do so days before the old one ends.
const certificateLook = 5 * time.Second

const (
	// A certificate is to be renewed when it ends in renewBefore, or when a sixth of its time is left. Programs that renew certificates by themselves do it earlier.
	renewBefore = 14 * 24 * time.Hour
	renewShare  = 6
	// endingPause is how long the log does not say so again.
	endingPause = 24 * time.Hour
)

// A certificate is what the ports for checks, gRPC and admin speak TLS with: the node's certificate and its key, and the authorities that sign callers' certificates. The node
// reads the files again when they change, and on Reload. If they cannot be used, the old certificate stays in force.
type certificate struct {
	cert, key, clientCA string // files
	log                 *slog.Logger

	now    atomic.Pointer[readCertificate]
	failed atomic.Bool // the files cannot be used

	mu    sync.Mutex // protects the following fields
	tried string     // the bytes of all files when they were last tried
	doubt string     // bytes that the last look could not use, and that may have been half of a change; "": none
	said  time.Time  // when the log last said that the certificate ends
}

// A readCertificate has the TLS settings of the ports.
type readCertificate struct {
	begin, end time.Time              // of the certificate
	ports      map[string]*tls.Config // by the port's name
}

// newCertificate reads the certificate that a node is started with. It returns nil if there is none.
func (c *Config) newCertificate() (*certificate, error) {
	if c.TLSCert == "" {
		for _, f := range []struct{ name, path string }{{"tls-key", c.TLSKey}, {"tls-client-ca", c.TLSClientCA}} {
			if f.path != "" {
				return nil, wrong("%s %s: it needs a certificate too: --tls-cert", f.name, f.path)
			}
		}
		return nil, nil
	}
	x := &certificate{cert: c.TLSCert, key: cmp.Or(c.TLSKey, c.TLSCert), clientCA: c.TLSClientCA, log: c.Log}
	now, found, err := x.read()
	if err != nil {
		return nil, wrong("%w", err)
	}
	x.tried = found
	x.now.Store(now)
	x.sayEnding(time.Now())
	return x, nil
}

// ending returns a sentence about a certificate that has ended or soon will. "": there is time. x may be nil.
func (x *certificate) ending(now time.Time) string {
	if x == nil {
		return ""
	}
	c := x.now.Load()
	left := c.end.Sub(now)
	switch {
	case left <= 0:
		return fmt.Sprintf("The certificate of this node ended on %s: callers refuse the node. Renew the file %s.", c.end.UTC().Format("2 January"), x.cert)
	case left < min(renewBefore, c.end.Sub(c.begin)/renewShare):
		return fmt.Sprintf("The certificate of this node ends in %s. Callers will refuse the node then. Renew the file %s.", roughly(left), x.cert)
	}
	return ""
}

// sayEnding logs once a day that the certificate soon ends, and then that it has ended: at once, and once a day.
func (x *certificate) sayEnding(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	text := x.ending(now)
	if text == "" {
		x.said = time.Time{}
		return
	}
	end := x.now.Load().end
	ended := now.After(end)
	if now.Sub(x.said) < endingPause && ended == x.said.After(end) {
		return
	}
	x.said = now
	if ended {
		x.log.Error("callers will refuse this node: its certificate has ended", "file", x.cert, "end", end)
	} else {
		x.log.Warn("the certificate ends soon: renew it, or callers will refuse this node", "file", x.cert, "end", end)
	}
}

// read reads the files. found is the same if they have not changed: it has their bytes, or why there are none.
func (x *certificate) read() (c *readCertificate, found string, err error) {
	var texts [3][]byte
	for i, f := range []struct{ name, path string }{{"tls-cert", x.cert}, {"tls-key", x.key}, {"tls-client-ca", x.clientCA}} {
		if f.path == "" {
			continue
		}
		if texts[i], err = os.ReadFile(f.path); err != nil {
			err = fmt.Errorf("%s: %w", f.name, err)
			return nil, err.Error(), err
		}
	}
	c, err = x.parse(texts[0], texts[1], texts[2])
	return c, string(bytes.Join(texts[:], []byte{0})), err
}

func (x *certificate) parse(cert, key, clientCA []byte) (*readCertificate, error) {
	pair, err := httpserver.KeyPair(httpserver.KeyFile{Path: x.cert, Text: cert}, httpserver.KeyFile{Path: x.key, Text: key})
	if err != nil {
		return nil, fmt.Errorf("tls-cert %s with tls-key %s: %w", x.cert, x.key, err)
	}
	clients := x509.NewCertPool()
	if x.clientCA != "" && !clients.AppendCertsFromPEM(clientCA) {
		return nil, fmt.Errorf("tls-client-ca %s: there is no certificate in it (want PEM, with the line -----BEGIN CERTIFICATE-----)", x.clientCA)
	}
	c := &readCertificate{begin: pair.Leaf.NotBefore, end: pair.Leaf.NotAfter, ports: map[string]*tls.Config{}}
	for port, protocols := range map[string][]string{resources.Checks: {"http/1.1"}, resources.RESP: {"http/1.1"}, resources.Admin: {"http/1.1"}, resources.GRPC: {"h2"}, resources.API: {"h2", "http/1.1"}} {
		settings := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, Certificates: []tls.Certificate{pair}}
		switch {
		case x.clientCA == "" || port == resources.API: // an API's clients need no certificate
		case port == resources.Admin: // nor do health probes. admin.WantCertificate refuses all other pages without one
			settings.ClientCAs, settings.ClientAuth = clients, tls.VerifyClientCertIfGiven
		default:
			settings.ClientCAs, settings.ClientAuth = clients, tls.RequireAndVerifyClientCert
		}
		c.ports[port] = settings
	}
	return c, nil
}

// follow reads the files when they have changed, until the node is stopped.
func (x *certificate) follow(running context.Context) {
	wait.Until(running, certificateLook, func() bool {
		x.look(false)
		x.sayEnding(time.Now())
		return false
	})
}

// look reads the files, and uses them if they have changed. Certificate and key are two files, so a look may find a new certificate with an old key. Therefore a file
// that cannot be used is only reported if the next look finds the same. now says that an operator has asked for this look: then it is reported at once.
func (x *certificate) look(now bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	next, found, err := x.read()
	if found == x.tried && !now {
		return
	}
	if err == nil && time.Now().After(next.end) {
		err = fmt.Errorf("tls-cert %s: it ended on %v", x.cert, next.end)
	}
	switch {
	case err == nil:
		x.now.Store(next)
		x.failed.Store(false)
		x.tried, x.doubt = found, ""
		x.log.Info("certificate read again", "file", x.cert, "end", next.end)
	case now || found == x.doubt:
		x.failed.Store(true)
		x.tried, x.doubt = found, ""
		x.log.Error("certificate not read again: the old one stays in force", "error", err, "end", x.now.Load().end)
	default:
		x.doubt = found
	}
}

// listen returns a listener that speaks TLS, with the settings of a port. Without a certificate it returns l.
func (x *certificate) listen(l net.Listener, port string) net.Listener {
	if x == nil {
		return l
	}
	return httpserver.TLS(l, x.settings(port))
}

// settings returns the settings of a port. Each new connection gets those that are in force. Without a certificate it returns nil.
func (x *certificate) settings(port string) *tls.Config {
	if x == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return x.now.Load().ports[port], nil },
	}
}

// certificateStats returns when the certificate ends, whether that is soon, and whether newer files for TLS were refused: those of the certificate, or the
// authorities of backends. Without a certificate the time is zero.
func (s *Server) certificateStats() (end time.Time, soon, refused bool) {
	refused = s.proxy != nil && s.proxy.ReloadFailed()
	if s.cert != nil {
		end, refused = s.cert.now.Load().end, refused || s.cert.failed.Load()
	}
	return end, s.cert.ending(time.Now()) != "", refused
}
