package hold

import "time"

// A Route says where the checks of a partition go.
type Route struct {
	Kind RouteKind
	Hold Hold // the highest known hold
	// To is the member to send checks to: the holder (RouteForward), a member that reaches it
	// (RouteRelay), or the member that will claim the partition (RouteFailover), which may be this
	// node.
	To        string
	Successor string        // RouteForward: the member that claims if the holder is silent; may be this node
	ClaimedAt time.Duration // RouteLocal: when the partition was last claimed, 0 for never
	MayLease  bool          // RouteLocal: this node may grant leases
}

// A RouteKind is what a node does with a check.
type RouteKind uint8

const (
	RouteWait     RouteKind = iota // no member decides now; retry shortly
	RouteLocal                     // decide on this node
	RouteForward                   // forward to the holder
	RouteRelay                     // forward to the holder through another member
	RouteFailover                  // there is no holder; notify the member that will claim the partition
)

var routeKindNames = [...]string{"wait", "here", "forward", "through", "failover"}

func (w RouteKind) String() string { return routeKindNames[w] }

// Route returns the route of a partition's checks. It changes only when a Step returns RouteChanged.
func (m *Machine) Route(i int) Route {
	p := &m.partitions[i]
	r := Route{Hold: p.hold} // Kind is RouteWait, unless a case below sets it
	switch {
	case !m.mayHold || m.deaf:
		// A node that is starting or deaf decides nothing. Another member handles its checks.
		if to := m.relayFor(i); to != "" && !m.hasQuit {
			r.Kind, r.To = RouteRelay, to
		}
	case p.state == StateHeld && !p.unsure, p.state == StateFrozen && !p.unsure && !m.ruleEnabled(RuleFreeze):
		r.Kind = RouteLocal
		r.ClaimedAt = p.claimedAt
		r.MayLease = p.mayLease && m.cfg.LeaseTerm > 0
	case p.unsure || p.state == StateFrozen || p.claim != nil: // wait for the end of the round or the handoff
	case !p.hold.Known() && !m.hasQuit:
		r.Kind, r.To = RouteFailover, m.self.Name
	case m.hasQuit && (!p.hold.Known() || p.hold.StartID == m.self.StartID):
		r.To = m.successor(i)
		if r.To != m.self.Name {
			r.Kind = RouteFailover
		}
		// Others believe that this node holds the partition. rebalance starts a round.
	case p.hold.StartID == m.self.StartID:
	case m.hasEnded(p.hold):
		r.Kind, r.To = RouteFailover, m.successor(i)
	case m.relayTo(p.hold) != "":
		r.Kind, r.To = RouteRelay, m.relayTo(p.hold)
	default:
		r.Kind, r.To, r.Successor = RouteForward, p.hold.Holder, m.successor(i)
	}
	return r
}
