package resp

import (
	"crypto/tls"
	"net"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
)

const (
	// commandTimeout is how long a command may take from its first byte to its last, and a TLS
	// handshake. A client has at least as long to read its answers.
	commandTimeout = 10 * time.Second
	// closeGrace is how long a connection that is told to end waits for a command that may be on its way.
	closeGrace = 50 * time.Millisecond
	// initialBufferSize is the size of the buffer for clients that send one command at a time. It grows
	// up to MaxCommand.
	initialBufferSize = 1 << 10
)

// A conn is one connection. Only the goroutine that serves it calls its methods, but for Waits and End.
type conn struct {
	net.Conn
	server  *Server
	session session
	in      []byte // what was read and is not answered yet

	readDeadline, writeDeadline time.Time    // the deadlines that are set
	partial                     bool         // the reading deadline is that of a command that has arrived in part
	closing                     atomic.Bool  // the connection ends after the next answer, or after lastLook
	lastUsed                    atomic.Int64 // Unix nanoseconds of the last answer
}

// serve answers commands until the client ends the connection, breaks the protocol, or is idle for
// too long.
func (c *conn) serve() {
	defer func() { // a panic must not end the process, with its other connections and its partitions
		if p := recover(); p != nil {
			c.server.door.gate.Log.Error("panic while serving a Redis command; please report this bug", "panic", p, "stack", string(debug.Stack()))
		}
	}()
	if t, ok := c.Conn.(*tls.Conn); ok {
		if t.SetDeadline(time.Now().Add(commandTimeout)) != nil || t.Handshake() != nil || t.SetDeadline(time.Time{}) != nil {
			return
		}
	}
	c.in = make([]byte, 0, initialBufferSize)
	for c.read() {
		end, sent := c.processInput()
		switch {
		case !sent:
			return
		case end: // the client may still be sending, and must get its answer
			socket.Linger(c.Conn, socket.LingerLast)
			return
		case c.closing.Load() && len(c.in) == 0:
			socket.Linger(c.Conn, closeGrace)
			return
		}
	}
}

// processInput answers the commands that have arrived, a portion at a time. So what a client does not
// read waits at the client, and not here.
func (c *conn) processInput() (end, sent bool) {
	b := batches.Get().(*batch)
	defer b.release()
	for more := true; more && !end; b.clear() {
		used := 0
		used, more, end = b.process(&c.session, c.in)
		c.in = c.in[:copy(c.in, c.in[used:])]
		if len(b.out) > 0 && !c.write(b.out) {
			return end, false
		}
		if used+len(b.out) > initialBufferSize {
			// a client that sends many commands without pause would have its processor for 10 ms at
			// a time
			runtime.Gosched()
		}
	}
	return end, true
}

// read reads more bytes. It returns false if there are none: the client has closed the connection,
// or a deadline has passed.
func (c *conn) read() bool {
	if len(c.in) == cap(c.in) {
		c.in = append(make([]byte, 0, min(4*cap(c.in), MaxCommand)), c.in...)
	}
	now := time.Now()
	var err error
	switch fresh := len(c.in) == 0; {
	case fresh:
		c.partial = false
		c.lastUsed.Store(now.UnixNano())
		if c.readDeadline.Sub(now) < c.server.idle {
			c.readDeadline = now.Add(c.server.idle + c.server.idle/8)
			err = c.SetReadDeadline(c.readDeadline)
		}
	case !c.partial:
		c.partial = true
		c.readDeadline = now.Add(commandTimeout)
		err = c.SetReadDeadline(c.readDeadline)
	}
	if c.closing.Load() { // End has set a deadline, and this method may have put another in its place
		c.readDeadline = now.Add(closeGrace)
		err = c.SetReadDeadline(c.readDeadline)
	}
	if err != nil {
		return false
	}
	n, _ := c.Read(c.in[len(c.in):cap(c.in)])
	c.in = c.in[:len(c.in)+n]
	return n > 0
}

func (c *conn) write(b []byte) bool {
	if now := time.Now(); c.writeDeadline.Sub(now) < commandTimeout {
		c.writeDeadline = now.Add(2 * commandTimeout)
		if c.SetWriteDeadline(c.writeDeadline) != nil {
			return false
		}
	}
	_, err := c.Write(b)
	return err == nil
}

// Waits implements budget.Conn. The connection can be told to end at any time.
func (c *conn) Waits() int64 { return c.lastUsed.Load() }

// Unread implements budget.Conn. After End, the connection looks once more for a command.
func (c *conn) Unread() bool { return false }

// End makes the connection end soon.
func (c *conn) End() (closed bool) {
	c.closing.Store(true)
	_ = c.SetReadDeadline(time.Now().Add(closeGrace))
	return false
}
