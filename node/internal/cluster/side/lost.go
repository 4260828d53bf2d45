package side

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// Once a dead member is removed, the cluster is whole again, but smaller than its operator has made it.

// A Death is a member that has died, and is neither back nor replaced.
type Death struct {
	Name    string
	StartID uint64
	DiedAt  time.Time
	// Before and Now are the sizes of the cluster.
	Before, Now int
}

func (m *Machine) hasDied(name string) bool {
	return slices.ContainsFunc(m.deaths, func(d Death) bool { return d.Name == name })
}

// sizeBefore returns the size of the cluster when a member was last heard. A quick replacement can get a seat before
// the others have noticed the loss.
func (m *Machine) sizeBefore(dead string) (size int) {
	for _, name := range m.roster.holders {
		if name == dead || m.about(name).seatedAt <= m.about(dead).heardAt {
			size++
		}
	}
	return size
}

// UpdateDeaths returns the members that have died and were removed, unless the cluster has its former size again.
func (m *Machine) UpdateDeaths(now time.Time) (removed []Death) {
	m.noteDeaths(now)
	m.forgetDeaths(now)
	return m.removedAfterDeath()
}

// noteDeaths notes the size of the cluster when a member dies.
func (m *Machine) noteDeaths(now time.Time) {
	for _, member := range m.seen.View.Members {
		if member.State == members.Dead && !m.hasDied(member.Name) && m.roster.Expects(member.Name) {
			m.deaths = append(m.deaths, Death{Name: member.Name, StartID: member.StartID, DiedAt: now, Before: m.sizeBefore(member.Name)})
		}
	}
}

// forgetDeaths forgets a death when the member or the size is back, or when its warning has expired.
func (m *Machine) forgetDeaths(now time.Time) {
	live := m.seen.View.CountLive()
	m.deaths = slices.DeleteFunc(m.deaths, func(d Death) bool {
		return live >= d.Before || m.responds(d.Name) || now.Sub(d.DiedAt) > health.LostMember.ClearsAfter
	})
}

func (m *Machine) removedAfterDeath() (removed []Death) {
	for _, d := range m.deaths {
		if !m.roster.Expects(d.Name) {
			d.Now = m.seen.View.CountLive()
			removed = append(removed, d)
		}
	}
	return removed
}
