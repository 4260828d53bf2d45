package proxy

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// caPollInterval is how often the proxy looks at the file of Config.BackendCA.
const caPollInterval = 5 * time.Second

// caBundle are what the proxy trusts to sign the certificates of backends: those of the system,
// and those in a file. The proxy reads the file again when it changes. If the file cannot be used,
// the old ones stay in force.
type caBundle struct {
	path     string // "": there is no file
	settings atomic.Pointer[tls.Config]
	failed   atomic.Bool // the file cannot be used

	mu      sync.Mutex // protects the following fields
	tried   []byte     // the file when it was last tried
	suspect []byte     // what the last look could not use, and may have been half of a change; nil: nothing
}

// readCABundle reads the file for the first time.
func readCABundle(path string) (*caBundle, error) {
	a := &caBundle{path: path}
	settings, found, err := a.read()
	a.tried = found
	a.settings.Store(settings)
	return a, err
}

// read reads the file, and returns the settings for new connections. found is the same if the file
// has not changed: it is the text, or says why there is none.
func (a *caBundle) read() (settings *tls.Config, found []byte, err error) {
	settings = &tls.Config{MinVersion: tls.VersionTLS12}
	if a.path == "" {
		return settings, nil, nil
	}
	text, err := os.ReadFile(a.path)
	if err != nil {
		err = fmt.Errorf("backend-ca: %w", err)
		return nil, []byte(err.Error()), err
	}
	settings.RootCAs, err = x509.SystemCertPool()
	if err != nil { // the system has none
		settings.RootCAs = x509.NewCertPool()
	}
	if !settings.RootCAs.AppendCertsFromPEM(text) {
		return nil, text, fmt.Errorf("backend-ca %s: no certificate found (want PEM, with the line -----BEGIN CERTIFICATE-----)", a.path)
	}
	return settings, text, nil
}

// poll reads the file, and uses it if it has changed. A look may find half of a new file, so one
// that cannot be used is only reported if the next look finds the same. now says that an operator
// has asked for this look: then it is reported at once.
func (a *caBundle) poll(log *slog.Logger, forced bool) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	settings, found, err := a.read()
	switch {
	case bytes.Equal(found, a.tried) && !forced:
		a.suspect = nil
	case err == nil:
		a.settings.Store(settings)
		a.tried, a.suspect = found, nil
		a.failed.Store(false)
		log.Info("backend CA reloaded", "file", a.path)
		return true
	case forced || (a.suspect != nil && bytes.Equal(found, a.suspect)):
		a.tried, a.suspect = found, nil
		a.failed.Store(true)
		log.Error("backend CA reload failed; keeping the previous CAs", "error", err)
	default:
		a.suspect = found
	}
	return false
}

// pollCABundle reads the file of Config.BackendCA, if there is one. After a change it closes
// idle connections, because the old authorities have let them through.
func (b *balancer) pollCABundle(forced bool) {
	if a := b.dialer.cas; a.path != "" && a.poll(b.log, forced) {
		b.http2.CloseIdleConnections()
		b.grpc.CloseIdleConnections()
		for _, x := range b.backends {
			x.connPool.closeIdle(0)
		}
	}
}
