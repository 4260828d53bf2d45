//go:build e2e

package gateways

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// These scenarios have clients that occupy a gateway's connections.

// fewConnections is the gateway's own limit in the variant withFewConnections.
const fewConnections = 64

// fullGateway connects more clients than the gateway takes, before any of them sends its request.
func fullGateway(t *testing.T, g *gateway) {
	g = g.recipe.start(t, g.deployment, withFewConnections)
	w := g.newWatch(t)
	queues := g.program == "haproxy" || g.program == "caddy" // the others turn clients away
	allConnected := make(chan struct{})
	var all sync.WaitGroup
	for i := range fewConnections * 3 / 2 {
		c, want := w.spent, w.denial
		if i%2 == 0 {
			c, want = g.newClient(t), http.StatusOK
		}
		conn, err := c.dial()
		all.Go(func() {
			<-allConnected
			got := response{err: err}
			if err == nil {
				got = c.sendOn(conn, login())
			}
			hasLeaked := got.passed() && want != http.StatusOK
			if hasLeaked || errors.Is(got.err, os.ErrDeadlineExceeded) || (queues && got.status != want) {
				t.Errorf("client %d got %v, want %d", i, got, want)
			}
		})
	}
	close(allConnected)
	all.Wait()
	kit.Within(t, 30*time.Second, w.probe)
}

// slowClients stall in an upload and in downloads, and then leave. Each download counts once, and nobody else notices.
func slowClients(t *testing.T, g *gateway) {
	w := g.newWatch(t)
	upload := request{target: "/login", body: "{}"}.encode(newRequestID())
	stalled := []net.Conn{g.newClient(t).begin(upload[:len(upload)-1])}
	slow := g.newClient(t)
	for range limit - 1 {
		conn := slow.begin(request{target: "/login?download"}.encode(newRequestID()))
		stalled = append(stalled, conn)
		if line, err := bufio.NewReader(conn).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
			t.Fatalf("a download begins with %q, %v; want 200", line, err)
		}
	}
	if err := w.probe(); err != nil {
		t.Errorf("while clients stall: %v", err)
	}
	for _, conn := range stalled {
		conn.Close()
	}
	if last, beyond := slow.send(login()), slow.send(login()); !last.passed() || beyond.status != w.denial {
		t.Errorf("after %d downloads, the client got %v and %v; want one more request allowed", limit-1, last, beyond)
	}
	if err := w.probe(); err != nil {
		t.Errorf("after the clients have left: %v", err)
	}
}

// begin writes a text to a new connection, which stays open.
func (c client) begin(text string) net.Conn {
	c.t.Helper()
	conn, err := c.dial()
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { conn.Close() })
	io.WriteString(conn, text)
	return conn
}
