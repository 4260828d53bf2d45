//go:build linux && !race

package socket

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// Direct returns the connection with direct reads and writes if it is a *net.TCPConn, else as it
// is. Any goroutine may call its methods.
func Direct(c net.Conn) net.Conn {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := t.SyscallConn()
	if err != nil { // the connection is closed, and the next read says so
		return c
	}
	q := &directConn{tcp: tcp{t}, raw: raw}
	q.in.try, q.out.try, q.turn = q.in.read, q.out.write, q.writeThenRead
	return q
}

// tcp hides the methods of a TCPConn that would bypass Read and Write: io.Copy looks for ReadFrom
// and WriteTo.
type tcp struct{ net.Conn }

// A directConn is a TCP connection with direct reads and writes.
type directConn struct {
	tcp
	raw     syscall.RawConn
	in, out transfer // in belongs to the reading goroutine, out to the writing one; an exchange uses both

	// The following belong to the exchange under way.
	turn    func(fd uintptr) (done bool) // the method writeThenRead
	written bool                         // everything is written, and the answer is awaited
	wrote   func()                       // is called once everything is written; may be nil
}

// A transfer is a read or a write under way. It is part of the connection, so that no transfer
// allocates.
type transfer struct {
	b   []byte        // the bytes to write, or the room for what is read
	n   int           // how many bytes were written or read so far
	err syscall.Errno // how the transfer failed; 0: it did not
	// the method read or write: a method value that is made for each call is allocated
	try func(fd uintptr) (done bool)

	// a goroutine has this transfer. Another one that reads or writes at the same time does so in
	// the plain way
	busy atomic.Bool
}

// SyscallConn is for Quiet.
func (q *directConn) SyscallConn() (syscall.RawConn, error) { return q.raw, nil }

// CloseWrite closes the sending half of the connection.
func (q *directConn) CloseWrite() error { return q.tcp.Conn.(*net.TCPConn).CloseWrite() }

// SetLinger is for Abort.
func (q *directConn) SetLinger(seconds int) error {
	return q.tcp.Conn.(*net.TCPConn).SetLinger(seconds)
}

func (q *directConn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if !q.in.busy.CompareAndSwap(false, true) {
		return q.tcp.Read(b)
	}
	n, err := q.in.do("read", q.raw.Read, b, q)
	q.in.busy.Store(false)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (q *directConn) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if !q.out.busy.CompareAndSwap(false, true) {
		return q.tcp.Write(b)
	}
	n, err := q.out.do("write", q.raw.Write, b, q)
	q.out.busy.Store(false)
	return n, err
}

func (q *directConn) exchange(out, in []byte, wrote func()) (n int, sent bool, err error) {
	q.in.begin(in)
	q.out.begin(out)
	q.written, q.wrote = false, wrote
	err = q.raw.Read(q.turn)
	q.in.b, q.out.b, q.wrote = nil, nil, nil
	if !q.written {
		// The deadline has passed, there was an error, or the socket is full. Write deals with all
		// of them.
		return plainExchange(q, out[q.out.n:], in, wrote)
	}
	n, err = q.in.result("read", err, q)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, true, err
}

// writeThenRead is called by the poller's wait. The first call writes, and returns false. So the
// wait goes on until bytes come after the write. What came before, the poller has forgotten when
// the wait began.
func (q *directConn) writeThenRead(fd uintptr) bool {
	if q.written {
		return q.in.read(fd)
	}
	if !q.out.write(fd) || q.out.err != 0 {
		return true
	}
	q.written = true
	if q.wrote != nil {
		q.wrote()
	}
	return false
}

func (q *directConn) readEach(b []byte, each func(n int) bool) error {
	var failed syscall.Errno
	err := q.raw.Read(func(fd uintptr) bool {
		for {
			q.in.begin(b)
			if !q.in.read(fd) {
				return false
			}
			n := q.in.n
			failed = q.in.err
			if n == 0 || !each(n) {
				return true
			}
			if n < len(b) {
				return false // nothing is left; the poller tells of what came since
			}
		}
	})
	q.in.b, q.in.err = nil, failed
	_, err = q.in.result("read", err, q)
	if err == nil && q.in.n == 0 {
		err = io.EOF
	}
	return err
}

// do makes a transfer. wait calls try, and again each time the socket is ready, until try returns true.
func (t *transfer) do(op string, wait func(func(uintptr) bool) error, b []byte, c net.Conn) (int, error) {
	t.begin(b)
	err := wait(t.try)
	t.b = nil
	return t.result(op, err, c)
}

func (t *transfer) begin(b []byte) { t.b, t.n, t.err = b, 0, 0 }

// result returns the result of a transfer that has ended. err is the error of the wait.
func (t *transfer) result(op string, err error, c net.Conn) (int, error) {
	if err == nil && t.err != 0 {
		err = &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, t.err)}
	}
	return t.n, err
}

func (t *transfer) read(fd uintptr) bool {
	for {
		n, _, err := syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&t.b[0])), uintptr(len(t.b)))
		switch err {
		case 0:
			t.n = int(n)
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return false
		default:
			t.err = err
		}
		return true
	}
}

func (t *transfer) write(fd uintptr) bool {
	for t.n < len(t.b) {
		rest := t.b[t.n:]
		n, _, err := syscall.RawSyscall(syscall.SYS_WRITE, fd, uintptr(unsafe.Pointer(&rest[0])), uintptr(len(rest)))
		switch err {
		case 0:
			t.n += int(n)
		case syscall.EINTR:
		case syscall.EAGAIN:
			return false
		default:
			t.err = err
			return true
		}
	}
	return true
}
