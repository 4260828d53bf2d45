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
	pauseApplied = iota
	pauseUnsupported
	pauseUnavailable
	pauseResults
)

var pauseResultNames = [pauseResults]string{"applied", "unsupported", "unavailable"}

// countPause counts the response to a pause, and warns once of a holder that cannot pause.
func (n *Node) countPause(d *transport.Decision) {
	switch {
	case d.Paused:
		n.stats.keyPauses[pauseApplied].Add(1)
	case d.Via == transport.ViaUnavailable || d.Via == transport.ViaFull:
		n.stats.keyPauses[pauseUnavailable].Add(1)
	default:
		n.stats.keyPauses[pauseUnsupported].Add(1)
		n.stats.oldHolderWarning.Do(func() {
			n.log.Warn("cannot pause a key, because its holder runs an older release", "member", d.Holder, "hint", "upgrade all nodes")
		})
	}
}
