//go:build e2e

package gateways

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/testing/websocket"
)

// idHeader identifies a request, so that a test can tell whether it has reached the application.
const idHeader = "Test-Request"

// An application is the API behind the gateways. It speaks HTTP/1.1, gRPC and WebSocket.
type application struct {
	address string

	mu        sync.Mutex
	received  map[string]http.Header // by idHeader
	token     string
	withToken int // requests that contained the token
}

func startApplication(t *testing.T, host string) *application {
	t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	a := &application{address: listener.Addr().String(), received: map[string]http.Header{}}
	server := &http.Server{Handler: a, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { server.Close() })
	return a
}

func (a *application) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.record(r)
	if r.Header.Get("Sec-WebSocket-Key") != "" {
		websocket.Echo(w, r)
		return
	}
	size, _ := io.Copy(io.Discard, r.Body)
	if r.Header.Get("Content-Type") == "application/grpc" {
		w.Header().Set("Content-Type", "application/grpc")
		_, _ = w.Write(make([]byte, 5)) // an empty message
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	if r.URL.Query().Has("own-header") {
		w.Header().Set("X-RateLimit-Limit", ownLimit)
	}
	if r.URL.Path == "/forbidden" {
		w.WriteHeader(http.StatusForbidden)
	}
	fmt.Fprint(w, echo(r.Method, r.RequestURI, int(size)))
}

// ownLimit is the value of the application's own X-RateLimit-Limit.
const ownLimit = "1000"

// echo is the body with which the application responds.
func echo(method, target string, size int) string { return fmt.Sprint(method, " ", target, " ", size) }

func (a *application) record(r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.received[r.Header.Get(idHeader)] = r.Header
	if strings.Contains(fmt.Sprint(r.RequestURI, r.Header), a.token) {
		a.withToken++
	}
}

// headersOf returns the headers of a request, or nil if it has not arrived.
func (a *application) headersOf(id string) http.Header {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.received[id]
}

func (a *application) watchFor(token string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.token = token
}

func (a *application) tokensSeen() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.withToken
}
