package side

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/startup"
	"github.com/stint-limiter/stint/node/internal/sys/condtimer"
)

// A start is how the node has begun to serve.
type start struct {
	startup.Decider
	// fellows has the runs that the starting node has seen starting too, by name.
	fellows map[string]uint64
	// lacksRoster runs while nothing else keeps the node from serving.
	lacksRoster condtimer.Timer

	// mode is Cold for all nodes of a cold start, whichever has served first. Alone changes to Joined once the node
	// meets a member that serves.
	mode      startup.Mode
	servingAt time.Duration
}

// MayBegin returns whether and how a starting node may serve now. ringID identifies the ring that it has built from the view.
func (m *Machine) MayBegin(o Observation, ringID uint64) startup.Mode {
	mode := m.start.Decide(o.Now, o.View, ringID)
	if mode == startup.Wait {
		return mode
	}
	m.Step(o)
	switch {
	case !m.hasInheritedRoster():
		return startup.Wait
	case mode == startup.Joined && !slices.ContainsFunc(o.View.Members, m.wasRunning):
		return startup.Cold
	}
	return mode
}

func (m *Machine) noteFellows() {
	for _, member := range m.seen.View.Members {
		if member.Live() && !member.Serving && !member.Leaving {
			m.start.fellows[member.Name] = member.StartID
		}
	}
}

// wasRunning reports whether a member has served ever since this node has known it.
func (m *Machine) wasRunning(member members.Member) bool {
	return member.Live() && member.Serving && m.start.fellows[member.Name] != member.StartID
}

// hasInheritedRoster reports whether a starting node knows on which side of a network partition it
// is. It waits briefly for members that gossip lists, but that have not responded yet.
func (m *Machine) hasInheritedRoster() bool {
	r := &m.roster
	isSilent := func(member members.Member) bool {
		return member.Live() && (member.Serving || r.HasSeat(member.Name)) && !r.members[member.Name].Responds
	}
	hasReports := slices.ContainsFunc(m.Serving(), r.HasReported) || r.HaveAllReported(r.members)
	isComplete := hasReports && !slices.ContainsFunc(m.seen.View.Members, isSilent)
	return isComplete || m.start.lacksRoster.Observe(m.seen.Now, true) >= 2*m.cfg.MaxSilence
}

// Begin records that the node serves, in the mode that MayBegin has just returned. If no cluster was running, the
// stored rosters may not describe the nodes that have started.
func (m *Machine) Begin(mode startup.Mode) {
	m.phase = serving
	m.start.mode = mode
	m.start.servingAt = m.seen.Now
	m.start.fellows = nil
	if mode == startup.Cold || mode == startup.Alone {
		m.roster.unreturned = slices.Clone(m.roster.formerPeers)
	}
	if mode == startup.Cold {
		m.foundRosterIfDue(true)
		m.followRoster()
	}
	m.updateSplit()
}

// IsAlone reports whether the node has begun to serve alone, and has met no member since.
func (m *Machine) IsAlone() bool { return m.start.mode == startup.Alone }

// Local returns what the node must gossip of its side.
func (m *Machine) Local() members.Local {
	return members.Local{
		Serving:     m.phase == serving,
		Leaving:     m.phase == leaving,
		BeganAlone:  m.IsAlone(),
		InMinority:  m.split.IsMinority(),
		IsNamesake:  m.IsNamesake(),
		IsRejected:  m.start.IsRejected,
		HasRestored: m.start.Restored,
	}
}

// AreSnapshotsBack reports whether all other members of this node's last run serve again, and have started from their snapshots.
func (m *Machine) AreSnapshotsBack(v *members.View) bool {
	isAbsent := func(name string) bool {
		member, _ := v.Get(name)
		return !member.Serving || !member.HasRestored
	}
	return len(m.roster.formerPeers) > 0 && !slices.ContainsFunc(m.roster.formerPeers, isAbsent)
}

// JoinFailure says why a node that starts, or has begun alone, has not joined the cluster. It returns "" for any other.
func (m *Machine) JoinFailure(v *members.View) string {
	isSeeking := m.phase == starting || (m.phase == serving && m.start.MayBeAlone)
	if !isSeeking || m.start.NobodyToJoin() {
		return ""
	}
	return startup.JoinFailure(v)
}

func (m *Machine) servedFor() time.Duration { return m.seen.Now - m.start.servingAt }
