// These tests need a port at which connections hang. They get one from the listen backlog of Linux.

package members

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"
)

// Close must not wait for a seed that accepts the connection and never answers, nor for one that
// does not accept it.
func TestCloseDuringACall(t *testing.T) {
	mute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mute.Close()
	called := make(chan struct{})
	go func() {
		conn, err := mute.Accept()
		if err != nil {
			return
		}
		io.ReadFull(conn, make([]byte, 1)) // now the call waits for an answer
		close(called)
		io.Copy(io.Discard, conn)
	}()
	for _, seed := range []string{mute.Addr().String(), fullListener(t)} {
		m := onLoopback(t, "n0", 1, func(c *Config) {
			c.Seeds = []string{seed}
			c.Timing.Dial = time.Hour
		})
		<-called
		m.Close()
	}
}

// Seeds that are no gossip port, on real sockets: an HTTP server, such as the port for checks, a
// program that closes the connection, and one that accepts none.
func TestForeignSeed(t *testing.T) {
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	rude := answering(t, func(c net.Conn) { c.Read(make([]byte, 1)) })
	patient := answering(t, func(c net.Conn) { // as the port for checks is
		for in, line := bufio.NewReader(c), ""; line != "\r\n"; {
			var err error
			line, err = in.ReadString('\n')
			if err != nil {
				return
			}
		}
		io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n")
	})
	for _, c := range []struct {
		addr, secret string
		state        SeedState
	}{{web.Listener.Addr().String(), "", SeedForeign}, {patient, "", SeedForeign}, {patient, "s", SeedForeign}, {rude, "", SeedSilent}, {fullListener(t), "", SeedSilent}} {
		m := onLoopback(t, "n1", 1, func(cfg *Config) {
			cfg.Seeds, cfg.Secret, cfg.Timing.Dial = []string{c.addr}, []byte(c.secret), 300*time.Millisecond
		})
		// On a busy machine any call can time out, and the node calls again.
		v := await(t, m, patience, func(v *View) bool {
			state := v.Seeds[0].State
			return state == c.state || (state != SeedUntried && state != SeedSilent)
		})
		if v.Seeds[0].State != c.state {
			t.Errorf("%v, want %v", v.Seeds[0], c.state)
		}
		m.Close()
	}
}

// answering returns the address of a port that calls f for each connection, and then closes it.
func answering(t *testing.T, f func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				f(c)
			}()
		}
	}()
	return l.Addr().String()
}

// fullListener returns an address of this machine that neither accepts nor refuses connections, so
// a call to it hangs.
func fullListener(t *testing.T) string {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Close(fd) })
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprint("127.0.0.1:", name.(*syscall.SockaddrInet4).Port)
	for range 10 {
		conn, err := net.DialTimeout("tcp", addr, 200*time.Millisecond)
		if err != nil {
			return addr
		}
		t.Cleanup(func() { conn.Close() })
	}
	t.Fatal("10 connections to a listener with a backlog of 0 succeeded, want one to hang")
	return ""
}
