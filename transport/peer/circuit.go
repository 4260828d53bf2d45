package peer

import "errors"

// The circuit of a pipe says whether checks are sent. It is closed while the member answers. It
// opens for PipeConfig.CircuitOpen when the member does not answer, and for good when the pipe has
// ended. While it is open, Send answers at once with Unsent. Mail and queries go out all the same.
// Mail that is delivered closes the circuit, and mail that keeps timing out keeps it open.

// Healthy reports whether checks are being sent: whether the circuit is closed.
func (p *Client) Healthy() bool { return !p.circuitIsOpen() }

func (p *Client) circuitIsOpen() bool {
	until := p.circuitUntil.Load()
	return (until != 0 && p.now() < until) || p.ended.Load() != nil
}

// openCircuit makes checks fail at once for a while. Checks that wait in a lane fail when their
// turn comes. The circuit belongs to the pipe, and so to one start of the member: a late failure of
// the old start cannot open the circuit of the new one.
func (p *Client) openCircuit(err error) {
	if p.circuitUntil.Swap(p.now()+int64(p.cfg.CircuitOpen)) == 0 && p.ended.Load() == nil {
		p.stats.CircuitOpened.Add(1)
		p.log.Warn("peer is not responding", "addr", p.cfg.Addr, "err", err,
			"hint", "checks for its partitions fail fast until it recovers")
	}
}

// closeCircuit says that the member answers. It does not bring a pipe back that has ended.
func (p *Client) closeCircuit() {
	if p.circuitUntil.Load() != 0 && p.circuitUntil.Swap(0) != 0 {
		p.log.Info("peer recovered")
	}
}

// endIf ends the pipe for good if that is what an error says: the member has another start ID, or
// knows a later start of this node.
func (p *Client) endIf(err error) bool {
	if !errors.Is(err, ErrRestarted) && !errors.Is(err, ErrSuperseded) {
		return false
	}
	p.end(err)
	return true
}

func (p *Client) end(err error) {
	if p.ended.Swap(&err) == nil {
		p.log.Info("stopped sending to this start of the peer", "err", err)
	}
}
