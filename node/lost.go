package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// Once a dead member is removed, the cluster is whole again, but smaller than its operator has made it.

// ReportLossFor is how long such a member is reported.
const ReportLossFor = 24 * time.Hour

// A LostMember has died, and was removed without a replacement.
type LostMember struct {
	Name string
	// StartID is that of the run that has died.
	StartID uint64
	DiedAt  time.Time
	// Before and Now are the sizes of the cluster.
	Before, Now int
}

// LostMembers returns the members that the cluster has lost in the last ReportLossFor.
func (n *Node) LostMembers() []LostMember {
	if list := n.lost.Load(); list != nil {
		return *list
	}
	return nil
}

func (lp *loop) hasDied(name string) bool {
	return slices.ContainsFunc(lp.roster.deaths, func(m LostMember) bool { return m.Name == name })
}

// updateLostMembers notes the size of the cluster when a member dies, and forgets it when that size is back.
func (lp *loop) updateLostMembers() {
	r := &lp.roster
	live := 0
	for _, m := range lp.view.Members {
		if m.Live() {
			live++
		}
		if m.State == members.Dead && !lp.hasDied(m.Name) && r.Expects(m.Name) {
			r.deaths = append(r.deaths, LostMember{Name: m.Name, StartID: m.StartID, DiedAt: time.Now(), Before: len(r.holders)})
		}
	}
	if len(r.deaths) == 0 {
		return
	}
	r.deaths = slices.DeleteFunc(r.deaths, func(m LostMember) bool {
		return live >= m.Before || lp.responds(m.Name) || time.Since(m.DiedAt) > ReportLossFor
	})
	var lost []LostMember
	for _, m := range r.deaths {
		if !r.Expects(m.Name) {
			m.Now = live
			lost = append(lost, m)
		}
	}
	lp.lost.Store(&lost)
}
