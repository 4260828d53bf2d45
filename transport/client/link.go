package client

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/wire"
)

// A nodeConn is one HTTP connection to a node. It sends each request only once. If the connection
// breaks, the lane decides what to do, because it knows which checks may be sent again. The package
// does not use fasthttp's client, which retries by itself and has a pool under a lock. It only uses
// fasthttp to read answers.
type nodeConn struct {
	node    *node
	conn    net.Conn
	br      *bufio.Reader
	resp    fasthttp.Response // the last answer
	used    bool              // it has carried a request
	usedAt  int64             // when the last exchange ended
	maxIdle int64             // after so long without a request the client closes it
}

const headEnd = "\r\n\r\n"

// A node closes an idle connection after two minutes, or after the time in its Keep-Alive header.
// The client closes it earlier, so that it sends no request on a connection that is being closed.
const (
	defaultMaxIdle = 60 * time.Second
	// after so long without a request, the client checks whether the node has closed it
	checkAfterIdle = 10 * time.Millisecond
)

// newHead returns the beginning of each request to a node, up to the value of Content-Length.
func newHead(addr, token string) []byte {
	if token != "" {
		token = "Stint-Token: " + token + "\r\n"
	}
	return fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: %s\r\n%sContent-Type: %s\r\nContent-Length: ", wire.Path, addr, token, wire.TypeMsgpack)
}

// dial opens a connection to a node.
func (c *Client) dial(n *node, until time.Time) (*nodeConn, error) {
	ctx, cancel := context.WithDeadline(c.ctx, until)
	defer cancel()
	conn, err := n.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect: %w", err)
	}
	c.stats.dials.Add(1)
	return &nodeConn{node: n, conn: conn, br: bufio.NewReaderSize(conn, 16<<10), maxIdle: int64(defaultMaxIdle)}, nil
}

// A reply is a node's answer to a request. Its body is valid until the link's next exchange.
type reply struct {
	status    int
	body      []byte
	msgpack   bool // the body is MessagePack
	keepAlive bool // the connection may be used again
	sent      bool // the whole request was written, so the node may have decided it; also set if there is no answer
}

// errClosedIdle says that a node closed the connection while it was idle, so the request was not sent.
var errClosedIdle = errors.New("the node closed the idle connection")

// exchange sends a request and reads the answer, whose body may have at most most bytes.
func (ln *nodeConn) exchange(request []byte, most int, until time.Time, now int64) (r reply, err error) {
	if err := ln.conn.SetDeadline(until); err != nil {
		return r, err
	}
	if ln.used && now-ln.usedAt > int64(checkAfterIdle) && !isOpen(ln.conn) {
		return r, errClosedIdle
	}
	if _, err := ln.conn.Write(request); err != nil {
		socket.Abort(ln.conn)
		return r, fmt.Errorf("send: %w", err)
	}
	r.sent = true
	if err := ln.resp.ReadLimitBody(ln.br, most); err != nil {
		socket.Abort(ln.conn) // else the request could arrive much later, and take back hits that came after it
		if errors.Is(err, io.EOF) {
			err = errors.New("the connection was closed before the response")
		}
		return r, fmt.Errorf("read response: %w", err)
	}
	r.status = ln.resp.StatusCode()
	r.keepAlive = !ln.resp.ConnectionClose()
	r.msgpack = bytes.HasPrefix(ln.resp.Header.ContentType(), []byte(wire.TypeMsgpack))
	r.body = ln.resp.Body()
	if !ln.used {
		if node := keepAlive(string(ln.resp.Header.Peek("Keep-Alive"))); node > 0 {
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
			n, _ := strconv.ParseUint(strings.Trim(value, ` "`), 10, 31) // 0 if it is no number
			return time.Duration(n) * time.Second
		}
	}
	return 0
}

// isOpen reports whether an idle connection is still open. If the node has closed it, the client
// learns that before it sends a request, and so knows that no node has decided the request.
func isOpen(conn net.Conn) bool {
	if secure, ok := conn.(*tls.Conn); ok {
		// What the node sends with TLS of itself comes before its first answer. So later bytes say
		// that it has closed the connection.
		conn = secure.NetConn()
	}
	_, known := conn.(syscall.Conn)
	return !known || socket.Quiet(conn) // of a pipe in a test, the next write shows it
}

// isStale reports whether the connection has been idle for too long to be used again.
func (ln *nodeConn) isStale(now int64) bool { return ln.used && now-ln.usedAt > ln.maxIdle }

func (ln *nodeConn) close() {
	if ln != nil {
		ln.conn.Close()
	}
}
