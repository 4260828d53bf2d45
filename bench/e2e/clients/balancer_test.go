//go:build e2e

package clients

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A fate is what a balancer does with the next request on a connection.
type fate int

const (
	forwards      fate = iota
	closes             // its idle timeout has raced with the request
	sends408           // likewise
	ignores            // it has forgotten the connection
	losesResponse      // it closes the connection when the node has responded
	stalls             // it forwards the request when the stall ends
)

// A balancer stands in front of healthy nodes, at one or more addresses.
type balancer struct {
	calls atomic.Int64 // that it has forwarded
	addrs []string

	t         *testing.T
	listeners []*net.TCPListener
	isFrozen  atomic.Bool

	stallOver   chan struct{}  // is closed by resume
	resume      func()         // may be called again
	stalledCall sync.WaitGroup // has the stalled request until its node has responded

	mu         sync.Mutex
	nodes      []string          // take turns
	fates      map[net.Conn]fate // of all connections so far
	delay      time.Duration     // of each request
	nextDelay  time.Duration     // is added for one request
	stallsNext bool              // is cleared by the request that stalls
	hasOutage  bool              // it closes all connections once callsLeft is 0
	callsLeft  int
	// tamper may delay or change a response after the node has decided the request.
	tamper func(requestBody []byte, response *http.Response)
}

// newBalancer takes nil for plain connections.
func newBalancer(t *testing.T, node string, addresses int, secure *tls.Config) *balancer {
	b := &balancer{t: t, nodes: []string{node}, fates: map[net.Conn]fate{}, stallOver: make(chan struct{})}
	b.resume = sync.OnceFunc(func() { close(b.stallOver) })
	t.Cleanup(b.resume)
	t.Cleanup(b.closeAll)
	for range addresses {
		b.listen(t, "127.0.0.1:0", secure)
	}
	return b
}

func (b *balancer) listen(t *testing.T, addr string, secure *tls.Config) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	b.listeners = append(b.listeners, listener.(*net.TCPListener))
	if secure != nil {
		secure = secure.Clone()
		secure.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			if b.isFrozen.Load() {
				<-t.Context().Done()
			}
			return secure, nil
		}
		listener = tls.NewListener(listener, secure)
	}
	t.Cleanup(func() { listener.Close() })
	b.addrs = append(b.addrs, listener.Addr().String())
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			b.locked(func() { b.fates[conn] = forwards })
			go b.serve(conn)
		}
	}()
}

func (b *balancer) locked(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

func (b *balancer) connections() (n int) {
	b.locked(func() { n = len(b.fates) })
	return n
}

// doom sets the fate of the connections that exist.
func (b *balancer) doom(f fate) {
	b.locked(func() {
		for conn := range b.fates {
			b.fates[conn] = f
		}
	})
}

func (b *balancer) closeAll() {
	b.locked(func() {
		for conn := range b.fates {
			conn.Close()
		}
	})
}

func (b *balancer) forget() { b.doom(ignores) }

// freeze lets connections open, and then neither completes a handshake nor responds.
func (b *balancer) freeze() { b.isFrozen.Store(true) }

// stall keeps the next request from its node. A balancer can stall once.
func (b *balancer) stall() { b.locked(func() { b.stallsNext = true }) }

// endStall returns when the node has responded to the stalled request, if there is one.
func (b *balancer) endStall() {
	b.locked(func() { b.stallsNext = false })
	b.resume()
	b.stalledCall.Wait()
}

func (b *balancer) refuse() {
	b.listeners[0].Close()
	b.closeAll()
}

// dropSYNs makes Linux ignore further connections, with a socket filter that accepts no packet.
func (b *balancer) dropSYNs() {
	b.freeze()
	socket, err := b.listeners[0].SyscallConn()
	if err != nil {
		b.t.Fatal(err)
	}
	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	var filterErr error
	err = socket.Control(func(fd uintptr) {
		filterErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	if err := errors.Join(err, filterErr); err != nil {
		b.t.Fatal(err)
	}
}

func (b *balancer) nextCall(conn net.Conn) (fate, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.hasOutage && b.callsLeft == 0 {
		return closes, 0
	}
	if b.isFrozen.Load() {
		return ignores, 0
	}
	b.callsLeft--
	if b.stallsNext {
		b.stallsNext = false
		b.stalledCall.Add(1)
		return stalls, 0
	}
	delay := b.delay + b.nextDelay
	b.nextDelay = 0
	return b.fates[conn], delay
}

func (b *balancer) serve(conn net.Conn) {
	defer conn.Close()
	requests := bufio.NewReader(conn)
	for {
		request, err := http.ReadRequest(requests)
		if err != nil {
			return
		}
		next, delay := b.nextCall(conn)
		time.Sleep(delay)
		switch next {
		case sends408:
			_, _ = io.WriteString(conn, "HTTP/1.1 408 Request Time-out\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		case ignores:
			_, _ = io.Copy(io.Discard, requests)
		case losesResponse:
			_ = b.forward(request, io.Discard)
		case stalls:
			<-b.stallOver
			err := b.forward(request, conn)
			b.stalledCall.Done()
			if err == nil {
				continue
			}
		}
		if next != forwards || b.forward(request, conn) != nil {
			return
		}
	}
}

var toNodes = &http.Transport{MaxIdleConnsPerHost: 100}

func (b *balancer) forward(request *http.Request, conn io.Writer) error {
	request.URL.Scheme = "http"
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return err
	}
	request.Body = io.NopCloser(bytes.NewReader(body))
	b.mu.Lock()
	request.URL.Host = b.nodes[int(b.calls.Add(1))%len(b.nodes)]
	tamper := b.tamper
	b.mu.Unlock()
	response, err := toNodes.RoundTrip(request)
	if err != nil {
		return err
	}
	if tamper != nil {
		tamper(body, response)
	}
	w := bufio.NewWriter(conn)
	if err := response.Write(w); err != nil {
		return err
	}
	return w.Flush()
}
