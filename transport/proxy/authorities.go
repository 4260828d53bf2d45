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

// authoritiesLook is how often the proxy looks at the file of Config.BackendCA.
const authoritiesLook = 5 * time.Second

// authorities are what the proxy trusts to sign the certificates of backends: those of the system,
// and those in a file. The proxy reads the file again when it changes. If the file cannot be used,
// the old ones stay in force.
type authorities struct {
	path     string // "": there is no file
	settings atomic.Pointer[tls.Config]
	refused  atomic.Bool // the file cannot be used

	mu    sync.Mutex // protects the following fields
	tried []byte     // the file when it was last tried
	doubt []byte     // what the last look could not use, and may have been half of a change; nil: nothing
}

// readAuthorities reads the file for the first time.
func readAuthorities(path string) (*authorities, error) {
	a := &authorities{path: path}
	settings, found, err := a.read()
	a.tried = found
	a.settings.Store(settings)
	return a, err
}

// read reads the file, and returns the settings for new connections. found is the same if the file
// has not changed: it is the text, or says why there is none.
func (a *authorities) read() (settings *tls.Config, found []byte, err error) {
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

// look reads the file, and uses it if it has changed. A look may find half of a new file, so one
// that cannot be used is only reported if the next look finds the same. now says that an operator
// has asked for this look: then it is reported at once.
func (a *authorities) look(log *slog.Logger, now bool) (changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	settings, found, err := a.read()
	switch {
	case bytes.Equal(found, a.tried) && !now:
		a.doubt = nil
	case err == nil:
		a.settings.Store(settings)
		a.tried, a.doubt = found, nil
		a.refused.Store(false)
		log.Info("backend CA reloaded", "file", a.path)
		return true
	case now || (a.doubt != nil && bytes.Equal(found, a.doubt)):
		a.tried, a.doubt = found, nil
		a.refused.Store(true)
		log.Error("backend CA reload failed; keeping the previous CAs", "error", err)
	default:
		a.doubt = found
	}
	return false
}

// lookAtAuthorities reads the file of Config.BackendCA, if there is one. After a change it closes
// idle connections, because the old authorities have let them through.
func (b *balancer) lookAtAuthorities(now bool) {
	if a := b.dialer.authorities; a.path != "" && a.look(b.log, now) {
		b.http2.CloseIdleConnections()
		b.grpc.CloseIdleConnections()
		for _, x := range b.backends {
			x.connPool.closeIdle(0)
		}
	}
}
