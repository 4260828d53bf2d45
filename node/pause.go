package node

import (
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// Everywhere in a node, the pause of a key is a peek with a duration (transport.NewPause). Only the
// holder's table gets it as an operation.

// hitsOf returns the hits of a check, as its holder knows them.
func hitsOf(c *transport.Check) int64 {
	switch {
	case c.Pause == 0:
		return c.Hits
	case c.Pause < 0:
		return table.EndPause
	}
	return millisUp(min(c.Pause, transport.MaxPause))
}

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
