package roster

import "time"

// A state says what a Machine may do with seats other than its own.
//
//	uncounted ──quorum──► active ──no quorum──► minority or blocked ──quorum──► recovering
//	                        ▲────────────────────Config.Settle─────────────────────┘
type state uint8

const (
	// uncounted: the node has no roster, or has yet to count its side.
	uncounted state = iota
	// minority: another side may be the majority, so the node proposes nothing.
	minority
	// blocked: the side is the majority, but members that are gone prevent a quorum. If that lasts for
	// Config.Settle, the node founds a roster without them.
	blocked
	// recovering: the side has a quorum again. The node proposes nothing yet, because what it knows of the
	// members dates from the network partition until gossip has caught up.
	recovering
	// active: the node proposes the changes that are due.
	active
)

// A standing is what decides the next state.
type standing struct {
	hasQuorum  bool
	isMajority bool // without the members that are gone
	hasSettled bool // the current state has lasted for Config.Settle
}

func (s state) next(now standing) state {
	switch {
	case !now.hasQuorum && now.isMajority:
		return blocked
	case !now.hasQuorum:
		return minority
	case s == minority, s == blocked, s == recovering && !now.hasSettled:
		return recovering
	}
	return active
}

// SuspectMinority records that a node without a roster is probably cut off. It then recovers like any minority
// when it gets one. If it proposed seats at once, the majority would count their holders before it hears them.
func (m *Machine) SuspectMinority() {
	if !m.roster.Exists() {
		m.enter(minority)
	}
}

func (m *Machine) enter(s state) {
	if s != m.state {
		m.state = s
		m.inStateFor = 0
	}
}

func (m *Machine) hasSettled() bool { return m.inStateFor >= m.cfg.Settle }

func (m *Machine) advanceState(elapsed time.Duration, members Members) {
	m.inStateFor += elapsed
	if m.state == recovering && members.anyIsReturning() {
		m.inStateFor = 0
	}
	m.enter(m.state.next(standing{
		hasQuorum:  m.roster.isQuorum(members, members.responds),
		isMajority: m.Count(members, members.responds).IsMajority(),
		hasSettled: m.hasSettled(),
	}))
}
