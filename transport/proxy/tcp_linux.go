package proxy

import (
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// unsentBytes returns how many written bytes the peer has not acknowledged.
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

// limitUnsent makes writes block while the kernel holds more than 128 KiB of unsent data.
func limitUnsent(c *net.TCPConn) {
	const maxUnsent = 128 << 10
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent) })
	}
}

// giveUpAfter makes a connection fail if sent data stays unacknowledged for this long. By default,
// the kernel retransmits for about 15 minutes.
func giveUpAfter(c *net.TCPConn, long time.Duration) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(long.Milliseconds()))
		})
	}
}

// isUnacknowledged reports whether the remote host has ignored retransmissions or probes for this long.
func isUnacknowledged(c *net.TCPConn, long time.Duration) (bool, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return false, err
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	if err = errors.Join(err, infoErr); err != nil {
		return false, err
	}
	// A live host without room also causes retransmissions, but it responds to each.
	const replyMS = 500
	isLastIgnored := info.Last_ack_recv > info.Last_data_sent && info.Last_data_sent > replyMS
	isRetrying := info.Probes > 1 || (info.Retransmits > 1 && isLastIgnored)
	return isRetrying && int64(info.Last_ack_recv) >= long.Milliseconds(), nil
}

// hasHungUp reports whether the peer has closed or reset a connection, which may have unread data.
func hasHungUp(c *net.TCPConn) (hungUp bool) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
			hungUp = err == nil && n > 0
		})
	}
	return hungUp
}
