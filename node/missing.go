package node

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
)

// A MissingMember is a member of the roster that does not respond.
type MissingMember struct {
	Name string `json:"name"`
	// RemovedInMS is the time until the majority removes it. It is omitted if this node is not in the
	// majority, which removes nobody.
	RemovedInMS *int64 `json:"removed_in_ms,omitempty"`
	// Replacement is the new member that will take its place then.
	Replacement string `json:"replacement,omitempty"`
	// HasExited means that its process has certainly ended, so that it is behind no network partition.
	HasExited bool `json:"-"`
}

func (lp *loop) missingMembers() (list []MissingMember) {
	for _, absent := range lp.side.Missing() {
		m := MissingMember{Name: absent.Name, Replacement: absent.Replacement, HasExited: absent.HasExited}
		if absent.IsPlanned {
			m.RemovedInMS = new(absent.In.Milliseconds())
		}
		list = append(list, m)
	}
	return list
}

// IsSilent reports whether another member has missed several heartbeats, even at their slow cadence.
func (n *Node) IsSilent(member string) bool {
	if member == n.cfg.Name {
		return false
	}
	l := n.contacts.get(member).link.Load()
	allowed := max(n.cfg.Timers.AnnounceEvery, maxSilentAttempts*n.checkTimeout())
	return l == nil || (time.Since(l.client.LastHeard()) > allowed && !l.wasPresumedWithin(allowed))
}

// Outlook says for an operator what will become of the member.
func (m MissingMember) Outlook() string {
	r := roster.Removal{Name: m.Name, Replacement: m.Replacement, IsPlanned: m.RemovedInMS != nil}
	if r.IsPlanned {
		r.In = time.Duration(*m.RemovedInMS) * time.Millisecond
	}
	return side.Outlook(r)
}
