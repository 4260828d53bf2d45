// Package acceptqueue closes listeners without losing callers that have just connected.
package acceptqueue

import (
	"errors"
	"math"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// A queueListener serves the connections that came just before it was closed. The kernel completes
// connections by itself and queues them, and closing a socket resets those in its queue. Their
// callers are connected and have sent their requests, so they cannot know whether these were
// counted. Therefore Close takes all connections from the queue, and Accept returns them before it
// fails.
type queueListener struct {
	*net.TCPListener

	mu     sync.Mutex // protects the following fields; Close holds it until queued is filled
	closed bool
	queued []net.Conn
}

// Listen returns a listener that resets no connection when it is closed.
func Listen(l net.Listener) net.Listener {
	if tcp, ok := l.(*net.TCPListener); ok {
		return &queueListener{TCPListener: tcp}
	}
	return l
}

func (l *queueListener) Accept() (net.Conn, error) {
	c, err := l.TCPListener.Accept()
	if err == nil {
		return c, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.closed:
		return nil, err
	case len(l.queued) == 0:
		return nil, net.ErrClosed
	}
	c, l.queued = l.queued[0], l.queued[1:]
	return c, nil
}

func (l *queueListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	var fds []int
	raw, err := l.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { fds = drainQueue(int(fd)) })
	}
	for _, fd := range fds {
		f := os.NewFile(uintptr(fd), "")
		if c, err := net.FileConn(f); err == nil {
			l.queued = append(l.queued, c)
		}
		f.Close() // FileConn has duplicated the descriptor
	}
	return errors.Join(err, l.TCPListener.Close())
}

// drainQueue accepts all connections in a listening socket's queue, and then makes the kernel
// refuse new ones.
func drainQueue(listening int) (fds []int) {
	ignoreNewConnections(listening)
	for {
		fd, _, err := syscall.Accept4(listening, syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK)
		if errors.Is(err, syscall.EINTR) || errors.Is(err, syscall.ECONNABORTED) {
			continue
		}
		if err != nil {
			_ = syscall.Shutdown(listening, syscall.SHUT_RD)
			return fds
		}
		fds = append(fds, fd)
	}
}

// ignoreNewConnections makes a listening socket drop SYN segments. Otherwise a connection that arrives
// after the last accept would be reset. Its client sends the segment again, and is then refused.
func ignoreNewConnections(listening int) {
	const flagsOffset, syn = 13, 0x02 // the filter of a TCP socket reads from the TCP header
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: flagsOffset},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: syn, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: 0},
		{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32},
	}
	// Some sandboxes have no filters. There a connection can still be reset, within microseconds.
	_ = unix.SetsockoptSockFprog(listening, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
}
