package proxy

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// unsentBytes returns how many written bytes the other end of a TCP connection has not confirmed.
func unsentBytes(c *net.TCPConn) (n int) {
	if c == nil {
		return 0
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { n, _ = unix.IoctlGetInt(int(fd), unix.TIOCOUTQ) })
	return n
}

// limitUnsent has writes to a TCP connection wait while more than this is not sent yet.
func limitUnsent(c *net.TCPConn) {
	const most = 128 << 10
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, most) })
	}
}

// giveUpAfter has a TCP connection fail when the other end has not confirmed anything for so long
// that was sent. Otherwise the system tries for a quarter of an hour.
func giveUpAfter(c *net.TCPConn, long time.Duration) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(long.Milliseconds()))
		})
	}
}
