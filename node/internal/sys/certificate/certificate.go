// Package certificate has the TLS settings of a node's ports, and follows the files that they come
// from.
package certificate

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

	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/httpserver"
)

// lookEvery is how often the node looks at the files of its certificate. Programs that renew
// certificates do so days before the old one ends.
const lookEvery = 5 * time.Second

const (
	// A certificate is to be renewed when it ends in renewBefore, or when a sixth of its time is
	// left. Programs that renew certificates by themselves do it earlier.
	renewBefore = 14 * 24 * time.Hour
	renewShare  = 6
	// endingPause is how long the log does not say so again.
	endingPause = 24 * time.Hour
)

// A Certificate is what the ports for checks, gRPC and admin speak TLS with: the node's certificate
// and its key, and the authorities that sign callers' certificates. The node reads the files again
// when they change, and on Reload. If they cannot be used, the old certificate stays in force.
type Certificate struct {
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

// Open reads the files that a node is started with. Without a file for the key, the key is in that
// of the certificate. It returns nil if there is none.
func Open(cert, key, clientCA string, log *slog.Logger) (*Certificate, error) {
	if cert == "" {
		for _, f := range []struct{ name, path string }{{"tls-key", key}, {"tls-client-ca", clientCA}} {
			if f.path != "" {
				return nil, fmt.Errorf("%s %s: requires --tls-cert", f.name, f.path)
			}
		}
		return nil, nil
	}
	x := &Certificate{cert: cert, key: cmp.Or(key, cert), clientCA: clientCA, log: log}
	now, found, err := x.read()
	if err != nil {
		return nil, err
	}
	x.tried = found
	x.now.Store(now)
	x.sayEnding(time.Now())
	return x, nil
}

// End returns when the certificate ends, and whether it has ended or soon will. Without a
// certificate the time is zero.
func (x *Certificate) End(now time.Time) (end time.Time, soon bool) {
	if x == nil {
		return end, false
	}
	c := x.now.Load()
	return c.end, c.end.Sub(now) < min(renewBefore, c.end.Sub(c.begin)/renewShare)
}

// Failed reports whether the files cannot be used now. x may be nil.
func (x *Certificate) Failed() bool { return x != nil && x.failed.Load() }

// sayEnding logs once a day that the certificate soon ends, and then that it has ended: at once,
// and once a day.
func (x *Certificate) sayEnding(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	end, soon := x.End(now)
	if !soon {
		x.said = time.Time{}
		return
	}
	ended := now.After(end)
	if now.Sub(x.said) < endingPause && ended == x.said.After(end) {
		return
	}
	x.said = now
	if ended {
		x.log.Error("certificate has expired", "file", x.cert, "end", end,
			"hint", "renew it; clients reject this node")
	} else {
		x.log.Warn("certificate expires soon", "file", x.cert, "end", end,
			"hint", "renew it, or clients will reject this node")
	}
}

// read reads the files. found is the same if they have not changed: it has their bytes, or why
// there are none.
func (x *Certificate) read() (c *readCertificate, found string, err error) {
	var texts [3][]byte
	for i, f := range []struct{ name, path string }{{"tls-cert", x.cert}, {"tls-key", x.key}, {"tls-client-ca", x.clientCA}} {
		if f.path == "" {
			continue
		}
		texts[i], err = os.ReadFile(f.path)
		if err != nil {
			err = fmt.Errorf("%s: %w", f.name, err)
			return nil, err.Error(), err
		}
	}
	c, err = x.parse(texts[0], texts[1], texts[2])
	return c, string(bytes.Join(texts[:], []byte{0})), err
}

func (x *Certificate) parse(cert, key, clientCA []byte) (*readCertificate, error) {
	pair, err := httpserver.KeyPair(httpserver.KeyFile{Path: x.cert, Text: cert}, httpserver.KeyFile{Path: x.key, Text: key})
	if err != nil {
		return nil, fmt.Errorf("tls-cert %s with tls-key %s: %w", x.cert, x.key, err)
	}
	clients := x509.NewCertPool()
	if x.clientCA != "" && !clients.AppendCertsFromPEM(clientCA) {
		return nil, fmt.Errorf("tls-client-ca %s: no certificate found (want PEM, with the line -----BEGIN CERTIFICATE-----)", x.clientCA)
	}
	c := &readCertificate{begin: pair.Leaf.NotBefore, end: pair.Leaf.NotAfter, ports: map[string]*tls.Config{}}
	for port, protocols := range map[string][]string{resources.Checks: {"http/1.1"}, resources.RESP: {"http/1.1"}, resources.Admin: {"http/1.1"}, resources.GRPC: {"h2"}, resources.API: {"h2", "http/1.1"}} {
		settings := &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protocols, Certificates: []tls.Certificate{pair}}
		switch {
		case x.clientCA == "" || port == resources.API: // an API's clients need no certificate
		// nor do health probes. admin.WantCertificate refuses all other pages without one
		case port == resources.Admin:
			settings.ClientCAs, settings.ClientAuth = clients, tls.VerifyClientCertIfGiven
		default:
			settings.ClientCAs, settings.ClientAuth = clients, tls.RequireAndVerifyClientCert
		}
		c.ports[port] = settings
	}
	return c, nil
}

// Follow reads the files when they have changed, until the node is stopped.
func (x *Certificate) Follow(running context.Context) {
	wait.Until(running, lookEvery, func() bool {
		x.look(false)
		x.sayEnding(time.Now())
		return false
	})
}

// Reload reads the files because an operator asks for it.
func (x *Certificate) Reload() { x.look(true) }

// look reads the files, and uses them if they have changed. Certificate and key are two files, so a
// look may find a new certificate with an old key. Therefore a file that cannot be used is only
// reported if the next look finds the same. now says that an operator has asked for this look: then
// it is reported at once.
func (x *Certificate) look(now bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	next, found, err := x.read()
	if found == x.tried && !now {
		return
	}
	if err == nil && time.Now().After(next.end) {
		err = fmt.Errorf("tls-cert %s: expired on %v", x.cert, next.end)
	}
	switch {
	case err == nil:
		x.now.Store(next)
		x.failed.Store(false)
		x.tried, x.doubt = found, ""
		x.log.Info("certificate reloaded", "file", x.cert, "end", next.end)
	case now || found == x.doubt:
		x.failed.Store(true)
		x.tried, x.doubt = found, ""
		x.log.Error("certificate reload failed", "error", err, "end", x.now.Load().end,
			"hint", "the previous certificate stays active")
	default:
		x.doubt = found
	}
}

// Listen returns a listener that speaks TLS, with the settings of a port. Without a certificate it
// returns l.
func (x *Certificate) Listen(l net.Listener, port string) net.Listener {
	if x == nil {
		return l
	}
	return httpserver.TLS(l, x.Settings(port))
}

// Settings returns the settings of a port. Each new connection gets those that are in force.
// Without a certificate it returns nil.
func (x *Certificate) Settings(port string) *tls.Config {
	if x == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return x.now.Load().ports[port], nil },
	}
}
