package load

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// serve responds to the n-th request, counted from 0, with response(n). "" closes the connection.
func serve(t *testing.T, response func(n int) string) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	n := 0
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer c.Close()
				r := bufio.NewReader(c)
				for {
					q, err := http.ReadRequest(r)
					if err != nil {
						return
					}
					if _, err := r.Discard(int(q.ContentLength)); err != nil {
						return
					}
					mu.Lock()
					a := response(n)
					n++
					mu.Unlock()
					if a == "" {
						return
					}
					if _, err := c.Write([]byte(a)); err != nil {
						return
					}
				}
			})
		}
	})
	t.Cleanup(func() { l.Close(); wg.Wait() })
	return l.Addr().String()
}

func ok(header string, body []byte) string {
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nServer: x\r\n%scontent-length: %d\r\n\r\n%s", header, len(body), body)
}

func callerOf(t *testing.T, i int, w *Workload, addrs ...string) Caller {
	t.Helper()
	servers, err := Native.Open(1, addrs...)
	if err != nil {
		t.Fatal(err)
	}
	c, err := servers.Caller(i, w, "t/")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCallerGoesOnAfterErrors(t *testing.T) {
	good := encoded(t, decision{true, 10, "10/1h", "holder", 0})
	two := encoded(t, decision{Allowed: true, Via: "holder"}, decision{Allowed: true, Via: "holder"})
	for _, c := range []struct {
		name, bad, says string
	}{
		{"hangs up", "", "EOF"},
		{"a bad request", "HTTP/1.1 400 Bad Request\r\nContent-Length: 4\r\n\r\nwhy?", "status 400: why?"},
		{"not HTTP", "-ERR unknown command\r\n\r\n", "status"},
		{"a lying length", "HTTP/1.1 200 OK\r\nContent-Length: 4000000000\r\n\r\n", "body size exceeds"},
		{"two decisions for one check", ok("", two), "more decisions than"},
		{"none", ok("", []byte{0x80}), "0 decisions for 1"},
	} {
		addr := serve(t, func(n int) string {
			if n == 1 {
				return c.bad
			}
			return ok("", good)
		})
		w, _ := NewWorkload("uniform", 1, 1, 1)
		caller := callerOf(t, 0, w, addr)
		for n := range 4 {
			var r [1]Reply
			var via ViaCounts
			err := caller.Check([]uint32{1}, nil, r[:], &via)
			if n == 1 {
				if err == nil || !strings.Contains(err.Error(), c.says) || r[0] != Failed {
					t.Errorf("%s: got %v and reply %d, want %q", c.name, err, r[0], c.says)
				}
			} else if err != nil || r[0] != Admitted || via[0] != 1 {
				t.Errorf("%s: request %d: error %v, reply %d, via %v; want it admitted by the holder", c.name, n, err, r[0], via)
			}
		}
		caller.Close()
	}
}

func TestCallerFollowsConnectionClose(t *testing.T) {
	good := encoded(t, decision{Allowed: true, Via: "holder"})
	addr := serve(t, func(int) string { return ok("Connection: close\r\n", good) })
	caller := Conn{Addr: addr, Wait: timeout}
	defer caller.Close()
	for range 3 {
		response, err := caller.Exchange([]byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"))
		if err != nil || !bytes.Equal(response.Body(), good) {
			t.Errorf("Exchange() = %v, %v; want the body %q", response, err, good)
		}
		if caller.c != nil {
			t.Error("the connection is still open after Connection: close")
		}
	}
}

func TestCallersUseAllNodesInTurn(t *testing.T) {
	good := encoded(t, decision{Allowed: true, Via: "holder"})
	var mu sync.Mutex
	var requested [3]int
	var addrs []string
	for i := range requested {
		addrs = append(addrs, serve(t, func(int) string {
			mu.Lock()
			defer mu.Unlock()
			requested[i]++
			return ok("", good)
		}))
	}
	w, _ := NewWorkload("uniform", 1, 4, 1)
	for i := range 4 {
		caller := callerOf(t, i, w, addrs...)
		for range 3 {
			caller.Check([]uint32{1}, nil, make([]Reply, 1), new(ViaCounts))
		}
		caller.Close()
	}
	if requested != [3]int{4, 4, 4} {
		t.Errorf("nodes were asked %v times, want 4 each", requested)
	}
}
