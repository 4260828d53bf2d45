package node

import "github.com/stint-limiter/stint/transport"

// The results of a check that pauses a key.
const (
	pauseApplied     = iota
	pauseUnsupported // never counted, but its label is released
	pauseUnavailable
	pauseResults
)

var pauseResultNames = [pauseResults]string{"applied", "unsupported", "unavailable"}

// countPause counts the response to a pause.
func (n *Node) countPause(d *transport.Decision) {
	result := pauseUnavailable
	if d.Paused {
		result = pauseApplied
	}
	n.stats.keyPauses[result].Add(1)
}
