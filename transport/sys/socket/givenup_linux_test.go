//go:build !386

package socket

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"testing"
	"time"
)

func wait() { time.Sleep(3 * MinTimeout) }

// cork puts the request and the close into one segment, however late this goroutine runs.
func cork(c *net.TCPConn) {
	raw, _ := c.SyscallConn()
	raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CORK, 1) })
}

func callerAndServed(t *testing.T) (caller *net.TCPConn, served net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	caller, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { caller.Close() })
	served, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { served.Close() })
	return caller, served
}

func TestHasGivenUp(t *testing.T) {
	for name, x := range map[string]struct {
		before, after     func(*net.TCPConn) // the request
		isEncrypted, want bool
	}{
		"it waits":                 {after: func(*net.TCPConn) {}},
		"it waits, and closes":     {after: func(c *net.TCPConn) { wait(); c.Close() }, want: true},
		"it waits, and resets":     {after: func(c *net.TCPConn) { wait(); Abort(c); c.Close() }, want: true},
		"it pipelines":             {after: func(c *net.TCPConn) { wait(); io.WriteString(c, "more") }},
		"it half-closes at once":   {before: cork, after: func(c *net.TCPConn) { c.CloseWrite() }},
		"it closes with a message": {before: cork, after: func(c *net.TCPConn) { c.Close() }, isEncrypted: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			caller, served := callerAndServed(t)
			if x.before != nil {
				x.before(caller)
			}
			io.WriteString(caller, "request")
			x.after(caller)
			wait()
			if got := HasGivenUp(Direct(served), x.isEncrypted); got != x.want {
				t.Errorf("HasGivenUp() = %v, want %v", got, x.want)
			}
		})
	}
}

// A slow node may write before it decides: "100 Continue", or the response to an earlier request of a pipeline.
func TestHasGivenUpAfterAWrite(t *testing.T) {
	const interim = "100 Continue"
	nothing := func(*net.TCPConn) {}
	sendBodyAndGiveUp := func(c *net.TCPConn) {
		io.ReadFull(c, make([]byte, len(interim)))
		io.WriteString(c, "body")
		wait()
		c.Close()
	}
	halfCloseAndDelayAcknowledgements := func(c *net.TCPConn) {
		c.CloseWrite()
		raw, _ := c.SyscallConn()
		raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0) })
	}
	for name, x := range map[string]struct {
		before, after  func(*net.TCPConn) // the write
		isCorked, want bool
	}{
		"it has half-closed at once": {before: func(c *net.TCPConn) { c.CloseWrite() }, after: nothing, isCorked: true},
		"it has waited, and closed":  {before: func(c *net.TCPConn) { wait(); c.Close() }, after: nothing, want: true},
		"it also acknowledges late":  {before: halfCloseAndDelayAcknowledgements, after: func(*net.TCPConn) { wait() }, isCorked: true},
		"it goes on, and gives up":   {before: nothing, after: sendBodyAndGiveUp, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			caller, served := callerAndServed(t)
			if x.isCorked {
				cork(caller)
			}
			io.WriteString(caller, "request")
			x.before(caller)
			wait()
			io.WriteString(served, interim)
			x.after(caller)
			wait()
			if got := HasGivenUp(Direct(served), false); got != x.want {
				t.Errorf("HasGivenUp() = %v, want %v", got, x.want)
			}
		})
	}
}

func TestATLSClientMayCloseItsSideAfterItsFirstRequest(t *testing.T) {
	caller, served := callerAndServed(t)
	cork(caller)
	io.WriteString(caller, "request, and close_notify")
	caller.CloseWrite()
	wait()
	secure := tls.Server(Direct(served), nil)
	for isFirst, want := range map[bool]bool{true: false, false: true} {
		if got := HasGivenUpRequest(secure, isFirst); got != want {
			t.Errorf("HasGivenUpRequest(isFirst: %v) = %v, want %v", isFirst, got, want)
		}
	}
}

func TestSinceLastByteSeesThroughTLS(t *testing.T) {
	caller, served := callerAndServed(t)
	io.WriteString(caller, "request")
	wait()
	if got := SinceLastByte(tls.Server(Direct(served), nil)); got == 0 {
		t.Error("SinceLastByte() = 0, want the time for which the request has waited")
	}
}
