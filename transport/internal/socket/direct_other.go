//go:build !linux || race

package socket

import "net"

// Direct returns the connection as it is.
//
// It also does so with the race detector. Package syscall tells the detector that a write to a
// socket comes before the read of the same bytes. A direct call does not. So the detector would
// find races in a correct test that has both ends in one process.
func Direct(c net.Conn) net.Conn { return c }
