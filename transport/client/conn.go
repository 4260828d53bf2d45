package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// A nodeConn is one HTTP connection to a node. It never retries: only the stream knows which checks
// are safe to resend. That rules out the clients of net/http and fasthttp.
type nodeConn struct {
	node    *node
	conn    net.Conn
	br      *bufio.Reader    // reads from limited
	limited io.LimitedReader // reads from the nodeConn itself
	body    bytes.Buffer     // of the last response
	used    bool             // it has carried a request
	usedAt  int64            // when the last exchange ended
	maxIdle int64            // the client does not reuse it after this much idle time
	// sentAt is the Unix time of the last request. Unlike client time, it goes on while a machine is suspended.
	sentAt int64

	addresses *resolvedAddrs // those of the node's name when it was dialed; nil without a name
	// stopWatching is set once a response has been late. Until it is called, a change of the addresses closes conn.
	stopWatching atomic.Pointer[func() bool]

	name       *string // of the node that responds; nil if it is unknown or varies
	isBalanced bool    // several nodes have responded

	// If onLate is set, a read that times out calls it and goes on until lateUntil.
	onLate    func()
	lateUntil time.Time
}

const headEnd = "\r\n\r\n"

// The client closes an idle connection before the node's idle timeout, which a Keep-Alive header
// may announce. Otherwise it could send a request on a connection that is being closed.
const (
	defaultMaxIdle = 60 * time.Second
	// After this much idle time, the client checks that the connection is open before it sends.
	checkAfterIdle = 10 * time.Millisecond
)

// newHead returns the prefix of every request to a path of a node, up to the value of Content-Length.
func newHead(path, mediaType, addr, token string, headerLines ...string) []byte {
	if token != "" {
		headerLines = append(headerLines, "Stint-Token: "+token+"\r\n")
	}
	const format = "POST %s HTTP/1.1\r\nHost: %s\r\n%sContent-Type: %s\r\nContent-Length: "
	return fmt.Appendf(nil, format, path, addr, strings.Join(headerLines, ""), mediaType)
}

// dial opens a connection to a node.
func (c *Client) dial(n *node, until time.Time) (*nodeConn, error) {
	ctx, cancel := context.WithDeadline(c.ctx, until)
	defer cancel()
	addresses := n.resolved.Load()
	conn, err := n.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	c.stats.dials.Add(1)
	ln := &nodeConn{node: n, conn: conn, addresses: addresses, maxIdle: int64(defaultMaxIdle)}
	ln.limited.R = ln
	ln.br = bufio.NewReaderSize(&ln.limited, 16<<10)
	return ln, nil
}

// Read fills ln.br. It detects a late response by the connection's deadline, which saves a timer for
// each request.
func (ln *nodeConn) Read(p []byte) (int, error) {
	n, err := ln.conn.Read(p)
	if n > 0 || ln.onLate == nil || !socket.IsTimeout(err) {
		return n, err
	}
	ln.onLate()
	ln.onLate = nil
	if err := ln.conn.SetDeadline(ln.lateUntil); err != nil {
		return 0, err
	}
	return ln.conn.Read(p)
}

// A reply is a node's HTTP response. Its body is valid until the connection's next exchange.
type reply struct {
	status    int
	body      []byte
	msgpack   bool // the body is MessagePack
	keepAlive bool // the connection may be used again
	sent      bool // the request was fully written, so the node may have decided it; valid after an error too
}

// errClosedIdle means that the node closed the connection while it was idle. Nothing was sent.
var errClosedIdle = errors.New("the node closed the idle connection")

// exchange sends a request and reads the response, whose body is limited to maxBody bytes.
func (ln *nodeConn) exchange(request []byte, maxBody int, until time.Time, now int64) (r reply, err error) {
	if err := ln.write(request, until, now); err != nil {
		return r, err
	}
	return ln.read(maxBody)
}

// write is the first half of exchange.
func (ln *nodeConn) write(request []byte, until time.Time, now int64) error {
	if err := ln.conn.SetDeadline(until); err != nil {
		return err
	}
	// Finding out before sending proves that no node has decided the request.
	if ln.used && now-ln.usedAt > int64(checkAfterIdle) && socket.HasEnded(ln.conn) {
		return errClosedIdle
	}
	ln.sentAt = time.Now().Unix()
	if _, err := ln.conn.Write(request); err != nil {
		socket.Abort(ln.conn)
		return fmt.Errorf("send: %w", err)
	}
	return nil
}

// read is the second half of exchange.
func (ln *nodeConn) read(maxBody int) (r reply, err error) {
	r.sent = true
	response, err := ln.readResponse(maxBody)
	if err != nil {
		// Discard unsent data. A delayed refund could otherwise undo hits that were spent after it.
		socket.Abort(ln.conn)
		return r, fmt.Errorf("read response: %w", err)
	}
	r.status = response.StatusCode
	r.keepAlive = !response.Close
	r.msgpack = strings.HasPrefix(response.Header.Get("Content-Type"), wire.TypeMsgpack)
	r.body = ln.body.Bytes()
	if !ln.used {
		if node := keepAlive(response.Header.Get("Keep-Alive")); node > 0 {
			ln.maxIdle = min(ln.maxIdle, int64(node/4*3))
		}
	}
	return r, nil
}

// keepAlive returns the timeout in a header such as `Keep-Alive: timeout=5, max=100`, or 0 if it
// has none.
func keepAlive(header string) time.Duration {
	for part := range strings.SplitSeq(header, ",") {
		if name, value, _ := strings.Cut(part, "="); strings.EqualFold(strings.TrimSpace(name), "timeout") {
			n, _ := strconv.ParseUint(strings.Trim(value, ` "`), 10, 31) // 0 if it is not a number
			return time.Duration(n) * time.Second
		}
	}
	return 0
}

// isStale reports whether the connection has lost its address, or has been idle for too long to be used again.
func (ln *nodeConn) isStale(now int64) bool {
	if ln.hasMoved() {
		return true
	}
	idle := max(now-ln.usedAt, (time.Now().Unix()-ln.sentAt-1)*int64(time.Second))
	return ln.used && (idle > ln.maxIdle || ln.usedAt < ln.node.staleBefore.Load())
}

func (ln *nodeConn) hasMoved() bool { return ln.addresses != ln.node.resolved.Load() }

// doubtAddress looks the node's name up, and ends the wait for a late response if the address is gone.
func (ln *nodeConn) doubtAddress() {
	ln.node.c.resolver.hurry()
	if ln.stopWatching.Load() == nil {
		ln.stopWatching.Store(new(context.AfterFunc(ln.addresses.current, func() {
			socket.Abort(ln.conn)
			ln.conn.Close()
		})))
	}
}

func (ln *nodeConn) close() {
	if ln == nil {
		return
	}
	if stop := ln.stopWatching.Load(); stop != nil {
		(*stop)()
	}
	ln.conn.Close()
}
