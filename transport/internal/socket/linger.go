package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"
)

// Closing in stages. If a server closes a connection while the client is still sending, the
// client's system drops the answer. The client only sees "connection reset", and never reads why
// its request was refused. So the server closes in stages (RFC 9112, section 9.6):
//
//	answer ─► close the sending half ─► read and drop the rest of the request ─► close
//
// The server reads until the client closes its end, or one of these limits is reached. They let a
// client whose batch is several times too large read its 413.

const (
	// LingerBytes limits the bytes that are read and dropped.
	LingerBytes = 64 << 20
	// lingerMost limits the time for that. It is the default ReadTimeout.
	lingerMost = 10 * time.Second
	// LingerSilence is how long the server waits for the next byte. A client that is silent for so
	// long has sent everything, and will get its answer after a normal close.
	LingerSilence = 500 * time.Millisecond
	// LingerLast is the time for all of that if another connection needs the place.
	LingerLast = 200 * time.Millisecond
)

// dropped has the buffers into which the dropped bytes are read.
var dropped = sync.Pool{New: func() any { return new([32 << 10]byte) }}

// Linger closes the sending half of a connection. Then it reads until the client has closed the
// other half or is silent, or until a limit is reached. If silence is below LingerSilence, it is
// also the limit of the whole time. If the connection has no halves, Linger does nothing.
func Linger(c net.Conn, silence time.Duration) {
	half, ok := c.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	b := dropped.Get().(*[32 << 10]byte)
	defer dropped.Put(b)
	most := lingerMost
	if silence < LingerSilence {
		most = silence
	}
	until := time.Now().Add(most)
	for n := 0; n < LingerBytes; {
		now := time.Now()
		silent := now.Add(min(silence, until.Sub(now)))
		if !now.Before(until) || c.SetReadDeadline(silent) != nil {
			return
		}
		k, err := c.Read(b[:])
		n += k
		// Another goroutine may have woken the connection by a deadline. It is ending already, so
		// it goes on.
		if err != nil && !(IsTimeout(err) && time.Now().Before(silent)) {
			return
		}
	}
}

// Abort has Close drop what the other side has not received yet. Without it, the system goes on
// sending that for minutes.
func Abort(c net.Conn) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if t, ok := c.(interface{ SetLinger(seconds int) error }); ok {
		_ = t.SetLinger(0) // an error means that the connection is closed
	}
}

// IsTimeout reports whether an error says that a deadline has passed.
func IsTimeout(err error) bool {
	if err == nil {
		return false // errors.As would allocate
	}
	var t interface{ Timeout() bool }
	return errors.As(err, &t) && t.Timeout()
}
