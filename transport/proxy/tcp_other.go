//go:build !linux

package proxy

import (
	"net"
	"time"
)

// unsentBytes returns 0: only Linux says how many bytes are on their way. A single write may then
// take no longer than Config.ClientTimeout.
func unsentBytes(*net.TCPConn) int { return 0 }

// limitUnsent does nothing: what a client leaves behind then counts as sent, as far as the system
// has taken it.
func limitUnsent(*net.TCPConn) {}

// giveUpAfter does nothing: other systems give up when they like.
func giveUpAfter(*net.TCPConn, time.Duration) {}
