//go:build e2e

package hostile

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// How an untrusted client can hold a connection open, for each port. All bytes sent are valid.

// A holdMethod holds one connection until the node closes it or ctx is done.
type holdMethod struct {
	name string
	hold func(ctx context.Context, addr string)
	part int // only one in so many clients uses this method, because it holds many requests; 0 means all
}

// A link carries 1 Gbit/s for all who share it, so that a flood leaves CPU for the node and its
// health checks.
type link struct {
	mu   sync.Mutex
	free time.Time // when the link will have carried everything sent
}

// The links from all clients to the node, and from the API to the node.
var fromClients, fromAPI link

// send writes b to w at the speed of the link.
func (l *link) send(ctx context.Context, w io.Writer, b []byte) (sent int, err error) {
	for part := range slices.Chunk(b, 16<<10) {
		l.mu.Lock()
		if now := time.Now(); l.free.Before(now) {
			l.free = now
		}
		l.free = l.free.Add(time.Duration(len(part)) * 8)
		wait := time.Until(l.free)
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return sent, ctx.Err()
		case <-time.After(wait):
		}
		n, err := w.Write(part)
		sent += n
		if err != nil {
			return sent, err
		}
	}
	return sent, nil
}

// A throttledConn is a client's connection.
type throttledConn struct {
	net.Conn
	ctx context.Context
}

func dialThrottled(ctx context.Context, _, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	return throttledConn{c, ctx}, err
}

func (c throttledConn) Write(b []byte) (int, error) { return fromClients.send(c.ctx, c.Conn, b) }

// sendRaw sends bytes, and then waits until the connection closes. If reads is false, it sends them
// repeatedly and reads nothing.
func sendRaw(name, text string, reads bool) holdMethod {
	// shared by all clients, because a copy of a large body for each would exhaust the machine
	sent := []byte(text)
	return holdMethod{name: name, hold: func(ctx context.Context, addr string) {
		c, err := dialThrottled(ctx, "tcp", addr)
		if err != nil {
			return
		}
		defer c.Close()
		defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
		if reads {
			if _, err := c.Write(sent); err == nil {
				_, _ = io.Copy(io.Discard, c)
			}
			return
		}
		for { // a client that reads nothing can send only until all buffers are full
			if _, err := c.Write(sent); err != nil {
				return
			}
		}
	}}
}

// sendStreams sends many requests over one HTTP/2 connection. The body of a POST never ends.
func sendStreams(method, path string, head []byte, headers ...string) holdMethod {
	return holdMethod{name: "streams", part: 50, hold: func(ctx context.Context, addr string) {
		t := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1, DialContext: func(_ context.Context, _, addr string) (net.Conn, error) { return dialThrottled(ctx, "tcp", addr) }}
		t.Protocols.SetUnencryptedHTTP2(true)
		defer t.CloseIdleConnections()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		const maximum = 200
		ended := make(chan struct{}, maximum)
		for range maximum {
			go func() {
				defer func() { ended <- struct{}{} }()
				var body io.Reader
				if method == http.MethodPost {
					body = io.MultiReader(bytes.NewReader(head), bytes.NewReader(unfinished), stalledBody{ctx})
				}
				r, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, body)
				if err != nil {
					return
				}
				for i := 0; i < len(headers); i += 2 {
					r.Header.Set(headers[i], headers[i+1])
				}
				if answer, err := t.RoundTrip(r); err == nil {
					_, _ = io.Copy(io.Discard, answer.Body)
					_ = answer.Body.Close()
				}
			}()
		}
		for range maximum {
			<-ended
		}
	}}
}

// unfinished is most of a large body.
var unfinished = bytes.Repeat([]byte(" "), 1<<20-1000)

// A stalledBody is the rest of a body that never arrives.
type stalledBody struct{ context.Context }

func (n stalledBody) Read([]byte) (int, error) { <-n.Done(); return 0, io.ErrUnexpectedEOF }

// manyPeeks returns a request with a long response.
func manyPeeks() string {
	checks := strings.TrimSuffix(strings.Repeat(`{"key":"peek","limits":["5/1h"],"hits":0},`, 380), ",")
	return string(postBytes("/v1/check", []byte(`{"checks":[`+checks+`]}`)))
}

// manyHeaders returns an unfinished request with as many headers as the proxy accepts.
func manyHeaders() string {
	var head strings.Builder
	head.WriteString("GET /waits HTTP/1.1\r\nHost: x\r\n")
	for i := 0; head.Len() < 60<<10; i++ {
		fmt.Fprintf(&head, "h%x:\r\n", i)
	}
	return head.String()
}

func unfinishedPost(path string, length, sent int) string {
	return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, length, unfinished[:sent])
}

// holdMethods returns the methods for each port of a node, by the port's name in the metrics.
func holdMethods() map[string][]holdMethod {
	idle := sendRaw("idle", "", true)
	const length = "\x00\x0f\xff\xfb"
	gossip := "\xf4\x05stint\x0a" + length // the header of an encrypted stream, with its length
	return map[string][]holdMethod{
		"checks": {idle, sendRaw("half a head", "POST /v1/check HTTP/1.1\r\nHost: x\r\n", true), sendRaw("half a short body", unfinishedPost("/v1/check", 16<<10, 15<<10), true),
			sendRaw("half a long body", unfinishedPost("/v1/check", 1<<20, len(unfinished)), true), sendRaw("reads nothing", manyPeeks(), false)},
		"peers": {idle, sendRaw("half a head", "POST /peer/v2/batch HTTP/1.1\r\nHost: x\r\n", true), sendRaw("half a batch", unfinishedPost("/peer/v2/batch", 256<<10, 255<<10), true),
			sendRaw("half a packet", unfinishedPost("/peer/v2/mail", 8<<20, len(unfinished)), true)},
		"gossip": {idle, sendRaw("half a message", gossip+string(unfinished), true)},
		"admin": {idle, sendRaw("half a head", "GET /v1/members HTTP/1.1\r\nHost: x\r\n", true), sendRaw("half a body", unfinishedPost("/v1/policies", 1<<20, len(unfinished)), true),
			sendRaw("reads nothing", "GET /openapi.json HTTP/1.1\r\nHost: x\r\n\r\nGET /metrics HTTP/1.1\r\nHost: x\r\n\r\n", false)},
		"grpc": {idle, sendRaw("half a head", "PRI * HTTP/2.0\r\n\r\n", true),
			sendStreams("POST", "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit", []byte("\x00"+length), "Content-Type", "application/grpc", "Te", "trailers")},
		"resp": {idle, sendRaw("half a command", "*5\r\n$16000\r\n"+string(unfinished[:15900]), true), sendRaw("reads nothing", strings.Repeat("COMMAND DOCS\r\n", 1000), false),
			sendRaw("a transaction", "MULTI\r\n"+strings.Repeat("INFO\r\n", 5400)+"EXEC\r\n", false)},
		"api": {idle, sendRaw("half a head", "GET / HTTP/1.1\r\nHost: x\r\n", true), sendRaw("half a body", unfinishedPost("/waits", 1<<20, len(unfinished)), true),
			sendRaw("waits for the API", "GET /waits HTTP/1.1\r\nHost: x\r\n\r\n", true),
			sendRaw("reads nothing", strings.Repeat("GET /long HTTP/1.1\r\nHost: x\r\n\r\n", 100), false), sendStreams("GET", "/waits", nil), sendStreams("POST", "/waits", nil),
			sendRaw("half a long head", manyHeaders(), true), sendRaw("a long head", manyHeaders()+"\r\n", true)},
	}
}
