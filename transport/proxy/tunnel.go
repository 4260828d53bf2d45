package proxy

import (
	"errors"
	"io"
	"net"
)

// httputil.ReverseProxy joins the two connections of an upgrade with io.Copy, which keeps 32 KiB for
// each direction unless the source has a WriteTo.

// waitingSize is how much an upgraded connection reads while it waits. TLS offers no way to wait for
// data without reading some. Most WebSocket messages fit.
const waitingSize = 1 << 10

// A tunnelEnd is one of the two connections of an upgrade.
type tunnelEnd struct {
	io.ReadWriteCloser
	buffers *buffers
}

// WriteTo copies until the connection ends. It borrows a buffer only while reads fill theirs, which
// suggests that more has arrived.
func (t *tunnelEnd) WriteTo(w io.Writer) (written int64, err error) {
	waiting := make([]byte, waitingSize)
	var yielder yielder
	for hasMore := false; err == nil; {
		buffer := waiting
		if hasMore {
			buffer = t.buffers.get()
		}
		var n int
		n, err = t.Read(buffer)
		if n > 0 {
			sent, writeErr := w.Write(buffer[:n])
			written += int64(sent)
			if writeErr != nil {
				err = writeErr
			}
		}
		if hasMore {
			t.buffers.put(buffer)
		}
		hasMore = n == len(buffer)
		yielder.copied(n)
	}
	if err == io.EOF {
		return written, nil
	}
	return written, err
}

// CloseWrite closes the sending half. An error makes httputil.ReverseProxy close both connections.
func (t *tunnelEnd) CloseWrite() error {
	if half, ok := t.ReadWriteCloser.(halfWriter); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// A tunnelConn is the client's connection of an upgrade.
type tunnelConn struct {
	net.Conn
	end tunnelEnd
}

func newTunnelConn(c net.Conn, b *buffers) *tunnelConn { return &tunnelConn{c, tunnelEnd{c, b}} }

func (t *tunnelConn) WriteTo(w io.Writer) (int64, error) { return t.end.WriteTo(w) }

func (t *tunnelConn) CloseWrite() error { return t.end.CloseWrite() }
