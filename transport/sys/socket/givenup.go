package socket

import (
	"crypto/tls"
	"net"
	"sync/atomic"
	"syscall"
	"time"
)

// MinTimeout is less than any timeout of a caller, and more than the resolution of the kernel's timestamps. No caller can
// have given up a request that is read so soon after its previous one.
const MinTimeout = 15 * time.Millisecond

// Abandoned counts the requests and connections that this process has not served, because their callers had given up, or
// would have before their turn.
var Abandoned atomic.Uint64

// TooLate counts the requests whose callers have given up while this process was serving them.
var TooLate atomic.Uint64

// NoteIfTooLate is called before the response to a request that was read at readAt.
func NoteIfTooLate(c net.Conn, readAt time.Time) {
	if time.Since(readAt) >= MinTimeout && HasGivenUp(c, false) {
		TooLate.Add(1)
	}
}

// HasGivenUp reports whether the caller has waited for a response, and has then closed the connection. It does not block.
//
// Some callers close their sending half right after the request, and still read the response. The time between the last
// byte and the close tells the two apart. TLS closes with a message, so there it counts if the close has waited unread.
//
// It returns false for an in-memory connection, and on systems other than Linux.
func HasGivenUp(c net.Conn, isEncrypted bool) bool {
	if secure, ok := c.(*tls.Conn); ok {
		c, isEncrypted = secure.NetConn(), true
	}
	raw := rawConnOf(c)
	return raw != nil && hasGivenUp(raw, isEncrypted)
}

// HasGivenUpRequest is HasGivenUp for the request that was just read. isFirst says that it is the connection's first.
//
// A TLS client that closes its side after its only request looks like one that has left. It gets the benefit of the
// doubt: a node that has stalled completes no handshake, so few first requests are given up.
func HasGivenUpRequest(c net.Conn, isFirst bool) bool {
	if secure, ok := c.(*tls.Conn); ok && isFirst {
		c = secure.NetConn()
	}
	return HasGivenUp(c, false)
}

// SinceLastByte returns how long ago a connection has last received data. It is 0 where HasGivenUp is always false.
func SinceLastByte(c net.Conn) time.Duration {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if raw := rawConnOf(c); raw != nil {
		return sinceLastByte(raw)
	}
	return 0
}

// rawConnOf returns nil unless c is a socket.
func rawConnOf(c net.Conn) syscall.RawConn {
	s, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, _ := s.SyscallConn() // it is nil for a closed connection
	return raw
}
