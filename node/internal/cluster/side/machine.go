package side

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/startup"
)

// A Config configures a Machine.
type Config struct {
	roster.Config
	// MaxSilence is how long a member may be silent before it is missing.
	MaxSilence time.Duration
	// Stored is what the node remembers of its last run.
	Stored  roster.Stored
	Startup startup.Decider
}

// An Observation is what a node sees at one moment.
type Observation struct {
	Now  time.Duration // since the node has started; above 0
	View *members.View
	// Links has the members to which the node has a connection, by name.
	Links        map[string]Link
	IsOutOfRings bool // the members do not reach this node
	UsesDeny     bool // checks may have on_split deny
	HasDecided   bool // since MinorityBegan, a check has had an on_split that lets a minority decide
}

// A Link is the connection to one run of a member.
type Link struct {
	StartID  uint64
	Responds bool // within Config.MaxSilence
}

type phase uint8

const (
	starting phase = iota
	serving
	leaving
)

// A Machine has the side of one node. It is not safe for concurrent use. A time of 0 in it means never.
type Machine struct {
	cfg     Config
	seen    Observation // the last one
	phase   phase
	effects []Effect

	start       start
	roster      rosterState
	storage     storage
	evidence    map[string]*evidence // by member
	disconnects []disconnect         // the oldest first
	failedLinks map[failedLink]linkFailure
	deaths      []Death

	count    roster.Count
	split    *Split // lags behind count while a network partition heals
	healing  healing
	minority minority
}

// New returns the Machine of a node that starts. One that has nobody to join is a cluster of its own, whatever it
// was before.
func New(cfg Config) *Machine {
	if cfg.Startup.NobodyToJoin() {
		cfg.Stored = roster.Stored{}
	}
	return &Machine{
		cfg:         cfg,
		seen:        Observation{View: &members.View{}},
		start:       start{Decider: cfg.Startup, fellows: map[string]uint64{}},
		roster:      newRosterState(cfg),
		evidence:    map[string]*evidence{},
		failedLinks: map[failedLink]linkFailure{},
	}
}

// Step makes the decisions that are due.
func (m *Machine) Step(o Observation) {
	m.seen = o
	m.updateRoster()
	if m.phase != starting { // until then it connects to the members, and the holders apply on_split to its checks
		m.updateSplit()
		m.updateMinority()
	}
}

// Leave makes the next steps hand the node's seats over.
func (m *Machine) Leave() {
	m.phase = leaving
	m.storePlannedStop()
}

func (m *Machine) responds(name string) bool { return m.seen.Links[name].Responds }

// An Effect is something that the node must do, or log.
type Effect interface{ effect() }

type (
	// SendRoster asks for a message to a member. It may be lost.
	SendRoster struct {
		To      string
		Message *roster.Message
	}
	// FoundCluster asks gossip to take this ID, unless it has one.
	FoundCluster struct{ ID uint64 }
	// Store asks to keep this for Config.Stored of the next run.
	Store struct{ roster.Stored }
	// RosterFounded reports a new roster.
	RosterFounded struct{ Reason roster.Reason }
	// RosterChanged reports that other members hold the seats.
	RosterChanged struct{ Holders []string }
	// SplitChanged reports that Machine.Split has another result.
	SplitChanged struct{}
	// MinorityBegan asks to reset Observation.HasDecided.
	MinorityBegan struct{}
	// FellBehind says that no partition counts as caught up any more.
	FellBehind struct{}
	// Abstain says whether the node must claim no partitions.
	Abstain struct{ On bool }
	// Remove asks gossip and the ownership protocol to drop a member.
	Remove struct {
		Name, Reason string
		IsRepeated   bool
	}
	// AnnounceRemoval asks to tell all members that a run is removed.
	AnnounceRemoval struct {
		Name    string
		StartID uint64
	}
)

func (SendRoster) effect()      {}
func (FoundCluster) effect()    {}
func (Store) effect()           {}
func (RosterFounded) effect()   {}
func (RosterChanged) effect()   {}
func (SplitChanged) effect()    {}
func (MinorityBegan) effect()   {}
func (FellBehind) effect()      {}
func (Abstain) effect()         {}
func (Remove) effect()          {}
func (AnnounceRemoval) effect() {}

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

// Effects yields each pending effect once. The order holds even if applying one leads to another Step.
func (m *Machine) Effects(yield func(Effect) bool) {
	for len(m.effects) > 0 {
		e := m.effects[0]
		m.effects = m.effects[1:]
		if !yield(e) {
			return
		}
	}
}

// SetMaxSilence replaces Config.MaxSilence.
func (m *Machine) SetMaxSilence(d time.Duration) { m.cfg.MaxSilence = d }
