// Package acceptqueue closes listeners without losing callers that have just connected.
package acceptqueue

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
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
// refuse new ones. A connection that arrives between the two steps is still reset.
func drainQueue(listening int) (fds []int) {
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
