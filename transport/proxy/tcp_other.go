//go:build !linux

package proxy

import (
	"errors"
	"net"
	"time"
)

// unsentBytes returns 0, because only Linux reports unacknowledged bytes. A single write must then
// finish within Config.ClientTimeout.
func unsentBytes(*net.TCPConn) int { return 0 }

// limitUnsent does nothing. Bytes that the kernel has accepted then count as sent, even if the
// client disconnects.
func limitUnsent(*net.TCPConn) {}

// giveUpAfter does nothing, so the system's default retransmission timeout applies.
func giveUpAfter(*net.TCPConn, time.Duration) {}

// isUnacknowledged is not supported. A dead host then shows through TCP keep-alive, or as a timeout.
func isUnacknowledged(*net.TCPConn, time.Duration) (bool, error) { return false, errors.ErrUnsupported }

// hasHungUp returns false. That a client has left then shows only when it is read from or written to.
func hasHungUp(*net.TCPConn) bool { return false }
