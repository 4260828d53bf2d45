//go:build e2e

package gateways

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

const host = "api.example.com"

// A request is written byte for byte, because package http refuses to send a malformed one.
type request struct {
	method  string // "": POST
	target  string
	host    string   // "": host
	headers []string // whole lines
	body    string
	chunked bool
}

func login(headers ...string) request { return request{target: "/login", headers: headers} }

func (r request) encode(id string) string {
	lines := []string{
		cmp.Or(r.method, http.MethodPost) + " " + r.target + " HTTP/1.1",
		"Host: " + cmp.Or(r.host, host),
		idHeader + ": " + id,
	}
	body := r.body
	switch {
	case r.chunked:
		lines = append(lines, "Transfer-Encoding: chunked")
		body = fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)
	case r.method != http.MethodGet:
		lines = append(lines, fmt.Sprint("Content-Length: ", len(body)))
	}
	return strings.Join(append(lines, r.headers...), "\r\n") + "\r\n\r\n" + body
}

// A response is what became of a request.
type response struct {
	err    error // if set, there is no status, header or body
	status int
	header http.Header
	body   string

	atApplication http.Header // the request's headers there; nil: it has not arrived
}

func (r response) passed() bool { return r.atApplication != nil }

func (r response) String() string {
	if r.err != nil {
		return fmt.Sprintf("%v (reached the application: %v)", r.err, r.passed())
	}
	return fmt.Sprintf("%d %v %.200q (reached the application: %v)", r.status, r.header, r.body, r.passed())
}

// A client has an IP address of its own, and so its own counters.
type client struct {
	t       *testing.T
	g       *gateway
	ip      net.IP
	timeout time.Duration // of each connection
}

var serial atomic.Uint32

// unique returns a text that no other call returns.
func unique() string { return fmt.Sprint("id", serial.Add(1)) }

func (g *gateway) newClient(t *testing.T) client {
	n := serial.Add(1)
	return client{t, g, net.IPv4(127, byte(1+n>>16), byte(n>>8), byte(n)), 30 * time.Second}
}

// spentClient returns a client that has used up its limit for a request.
func (g *gateway) spentClient(t *testing.T, r request) client {
	t.Helper()
	c := g.newClient(t)
	for i := range limit {
		if got := c.send(r); !got.passed() {
			t.Fatalf("%s: request %d: %v, want it allowed", g.name, i+1, got)
		}
	}
	if got := c.send(r); got.passed() {
		t.Fatalf("%s: request %d: %v, want it denied", g.name, limit+1, got)
	}
	return c
}

func (c client) dial() (net.Conn, error) {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: c.ip}}
	conn, err := dialer.DialContext(c.t.Context(), "tcp", c.g.address)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(c.timeout))
}

// send sends requests in turn on one new connection, and returns the response to the last.
func (c client) send(requests ...request) response {
	conn, err := c.dial()
	if err != nil {
		return response{err: err}
	}
	return c.sendOn(conn, requests...)
}

// sendOn is send for an open connection, which it closes.
func (c client) sendOn(conn net.Conn, requests ...request) (last response) {
	defer conn.Close()
	reader := bufio.NewReader(conn)
	for _, r := range requests {
		id := newRequestID()
		// A gateway may respond before it has read the request.
		go func() { _, _ = io.WriteString(conn, r.encode(id)) }()
		last = readResponse(reader, r.method)
		last.atApplication = c.g.app.headersOf(id)
		if strings.Contains(fmt.Sprint(last.header, last.body), c.g.token) {
			c.t.Errorf("%s: the response %v contains the token", c.g.name, last)
		}
	}
	return last
}

func readResponse(reader *bufio.Reader, method string) response {
	for {
		got, err := http.ReadResponse(reader, &http.Request{Method: method})
		if err != nil {
			return response{err: err}
		}
		body, err := io.ReadAll(got.Body)
		got.Body.Close()
		if err != nil {
			return response{err: err}
		}
		if got.StatusCode != http.StatusContinue {
			return response{status: got.StatusCode, header: got.Header, body: string(body)}
		}
	}
}
