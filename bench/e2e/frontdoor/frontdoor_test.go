//go:build e2e

// Package frontdoor tests the connections of stint proxy, with its clients and its backend on other hosts.
package frontdoor

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proxies"
)

func TestMain(m *testing.M) { kit.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if errors.Is(err, fault.ErrNoNet) || errors.Is(err, proxies.ErrNotInstalled) {
		prereq.Missing(t, "%v", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

func newSite(t *testing.T) *proxies.Site {
	site, err := proxies.NewSite(t.Context())
	check(t, err)
	t.Cleanup(func() { site.Close() })
	return site
}

// The proxies' host has too few ports for a connection per request. nginx and Caddy show that it has enough.
func TestBackendConnectionsAreReused(t *testing.T) {
	t.Parallel()
	const requestsPerClient, ports = 100, "40000 41999"
	for name, start := range map[string]func(*proxies.Site, context.Context) (*proxies.Proxy, error){
		"nginx": (*proxies.Site).StartNginx,
		"caddy": (*proxies.Site).StartCaddy,
		"stint": func(s *proxies.Site, ctx context.Context) (*proxies.Proxy, error) {
			return s.StartStint(ctx, kit.Binary, "--backend", s.API)
		},
	} {
		t.Run(name, func(t *testing.T) {
			site := newSite(t)
			kit.Output(t, "ip", "netns", "exec", site.Hosts[proxies.ProxyHost].Namespace,
				"sh", "-c", "echo "+ports+" >/proc/sys/net/ipv4/ip_local_port_range")
			proxy, err := start(site, t.Context())
			check(t, err)
			for _, w := range proxies.Workloads() {
				connections, requests := site.Connections.Load(), site.Requests.Load()
				result := w.Send(t.Context(), proxy.Address, requestsPerClient)
				connections, requests = site.Connections.Load()-connections, site.Requests.Load()-requests
				waiting, err := site.PortsInTimeWait(t.Context())
				check(t, err)
				t.Logf("%s: %d requests on %d new backend connections; %d ports in TIME_WAIT", w.Name, requests, connections, waiting)
				if result.Failed > 0 || requests != int64(result.OK) || connections > requests/4 {
					t.Errorf("%s: got %+v, and the backend %d requests on %d connections; want no error, each request once, and reuse",
						w.Name, result, requests, connections)
				}
			}
		})
	}
}

// A blockingListener is that of a server whose event loop can be blocked. Its kernel still responds.
type blockingListener struct {
	net.Listener
	until *atomic.Pointer[time.Time]
}

func (l blockingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		c.(*net.TCPConn).SetReadBuffer(16 << 10) // so that an upload fills it
	}
	return blockingConn{c, l.until}, err
}

type blockingConn struct {
	net.Conn
	until *atomic.Pointer[time.Time]
}

func (c blockingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(time.Until(*c.until.Load()))
	return n, err
}

func TestASlowBackendAndADeadOne(t *testing.T) {
	t.Parallel()
	site := newSite(t)
	var until atomic.Pointer[time.Time]
	var runs atomic.Int32
	until.Store(new(time.Now()))
	l, err := site.Listen(t.Context(), proxies.BackendHost)
	check(t, err)
	backend := &httptest.Server{Listener: blockingListener{l, &until}, EnableHTTP2: true, Config: &http.Server{
		ErrorLog: log.New(io.Discard, "", 0),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			runs.Add(1)
			io.Copy(io.Discard, r.Body)
			io.WriteString(w, r.Proto)
		}),
	}}
	authority := certificateFor(t, backend, site.Hosts[proxies.BackendHost].IP)
	backend.StartTLS()
	defer backend.Close()
	defer backend.CloseClientConnections()
	proxy, err := site.StartStint(t.Context(), kit.Binary, "--backend", backend.URL, "--backend-ca", authority)
	check(t, err)
	send := func(method, body string) string {
		r, _ := http.NewRequestWithContext(t.Context(), method, "http://"+proxy.Address, strings.NewReader(body))
		a, err := http.DefaultClient.Do(r)
		if err != nil {
			return err.Error()
		}
		defer a.Body.Close()
		text, _ := io.ReadAll(a.Body)
		return a.Status + " " + string(text)
	}
	const served = "200 OK HTTP/2.0"
	if got := send(http.MethodPost, "{}"); got != served {
		t.Fatalf("got %s, want %s", got, served)
	}
	// The upload finds that connection. The GET needs a new one, because it gets a larger window.
	until.Store(new(time.Now().Add(6 * time.Second)))
	upload := make(chan string)
	go func() { upload <- send(http.MethodPost, proxies.JSON(900_000)) }()
	if get, post := send(http.MethodGet, ""), <-upload; get != served || post != served || runs.Load() != 3 {
		t.Errorf("from a blocked backend: got %s and %s after %d runs, want %s for both, and one run of each of 3 requests", get, post, runs.Load(), served)
	}

	// Without the kernel's news, this would be a 504 after --answer-timeout.
	check(t, site.CutBoth(t.Context(), []int{proxies.ProxyHost}, []int{proxies.BackendHost}))
	began := time.Now()
	if got := send(http.MethodGet, ""); !strings.HasPrefix(got, "503") {
		t.Errorf("from a host that has vanished: got %s, want 503", got)
	}
	t.Logf("the vanished host was given up after %v", time.Since(began).Round(100*time.Millisecond))
}

// certificateFor gives a server a self-signed certificate for an address, and returns its file.
func certificateFor(t *testing.T, server *httptest.Server, ip string) string {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	check(t, err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
	return kit.TempFile(t, "backend.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
}
