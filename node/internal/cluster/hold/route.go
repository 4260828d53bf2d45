package hold

import "time"

// A Route says where the checks of a partition go.
type Route struct {
	Kind RouteKind
	Hold Hold // the highest known hold
	// To is the member to ask. WayForward: the holder. WayThrough: a member that reaches the
	// holder. WayFailover: the member that will claim the partition, which may be this node.
	To        string
	Successor string        // WayForward: the member that claims if the holder is silent; it may be this node
	ClaimedAt time.Duration // WayHere: when a part of the lines was claimed, 0 for never
	MayLease  bool          // WayHere: this node may lend hits
}

// A RouteKind is what a node does with a check.
type RouteKind uint8

const (
	RouteWait     RouteKind = iota // nobody decides now; try again in a moment
	RouteLocal                     // decide here
	RouteForward                   // ask the holder
	RouteRelay                     // ask the holder through another member
	RouteFailover                  // there is no holder; tell the member that will claim the partition
)

var routeKindNames = [...]string{"wait", "here", "forward", "through", "failover"}

func (w RouteKind) String() string { return routeKindNames[w] }

// Route returns the route of a partition's checks. It changes only when a Step returns RouteChanged.
func (m *Machine) Route(i int) Route {
	p := &m.partitions[i]
	r := Route{Hold: p.hold} // Way is WayWait, unless a case below sets it
	switch {
	case !m.mayHold || m.deaf:
		// A node that is starting or deaf decides nothing. Another member answers its checks.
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
	// others think that this node holds the partition; rebalance begins a round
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
