package peer

import "errors"

// The circuit of a pipe says whether checks are sent. It is closed while the member answers. It
// opens for PipeConfig.CircuitOpen when the member does not answer, and for good when the pipe has
// ended. While it is open, Send answers at once with Unsent. Mail and queries go out all the same.
// Mail that is delivered closes the circuit, and mail that keeps timing out keeps it open.

// Healthy reports whether checks are being sent: whether the circuit is closed.
func (c *Client) Healthy() bool { return !c.circuitIsOpen() }

func (c *Client) circuitIsOpen() bool {
	until := c.circuitUntil.Load()
	return (until != 0 && c.now() < until) || c.ended.Load() != nil
}

// openCircuit makes checks fail at once for a while. Checks that wait in a lane fail when their
// turn comes. The circuit belongs to the pipe, and so to one start of the member: a late failure of
// the old start cannot open the circuit of the new one.
func (c *Client) openCircuit(err error) {
	if c.circuitUntil.Swap(c.now()+int64(c.cfg.CircuitOpen)) == 0 && c.ended.Load() == nil {
		c.stats.CircuitOpened.Add(1)
		c.log.Warn("peer is not responding", "addr", c.cfg.Addr, "err", err,
			"hint", "checks for its partitions fail fast until it recovers")
	}
}

// closeCircuit says that the member answers. It does not bring a pipe back that has ended.
func (c *Client) closeCircuit() {
	if c.circuitUntil.Load() != 0 && c.circuitUntil.Swap(0) != 0 {
		c.log.Info("peer recovered")
	}
}

// endIf ends the pipe for good if that is what an error says: the member has another start ID, or
// knows a later start of this node.
func (c *Client) endIf(err error) bool {
	if !errors.Is(err, ErrRestarted) && !errors.Is(err, ErrSuperseded) {
		return false
	}
	c.end(err)
	return true
}

func (c *Client) end(err error) {
	if c.ended.Swap(&err) == nil {
		c.log.Info("stopped sending to this start of the peer", "err", err)
	}
}
