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

// caPollInterval is how often Config.BackendCA is checked for changes.
const caPollInterval = 5 * time.Second

// A caBundle holds the CAs that are trusted for backends: the system roots plus those in a file.
// The file is reloaded when it changes. If it is invalid, the previous CAs stay active.
type caBundle struct {
	path     string // "": there is no file
	settings atomic.Pointer[tls.Config]
	failed   atomic.Bool // the last reload failed

	mu      sync.Mutex // protects the following fields
	tried   []byte     // the content that was last loaded or reported as invalid
	suspect []byte     // invalid content from the last poll, possibly a partial write
}

// readCABundle reads the file for the first time.
func readCABundle(path string) (*caBundle, error) {
	a := &caBundle{path: path}
	settings, found, err := a.read()
	a.tried = found
	a.settings.Store(settings)
	return a, err
}

// read loads the file, and returns the TLS settings for new connections. found identifies the
// file's state for change detection: its content, or the read error.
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

// poll reloads the file if it has changed. It may see a partially written file, so it reports
// invalid content only if the next poll sees the same. A reload that an operator has forced reports
// it immediately.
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

// pollCABundle polls Config.BackendCA, if set. After a change it closes idle connections, because
// they were verified against the old CAs.
func (b *balancer) pollCABundle(forced bool) {
	if a := b.dialer.cas; a.path != "" && a.poll(b.log, forced) {
		b.http2.CloseIdleConnections()
		b.grpc.CloseIdleConnections()
		for _, x := range b.backends {
			x.connPool.closeIdle(0)
		}
	}
}
