package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/policydiff"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
	"github.com/stint-limiter/stint/ring"
)

// These are the thresholds of the alerts StintCopiesLate and StintClockWrong.
const (
	maxReplicationLag = time.Second
	maxClockSkew      = 2 * time.Second
)

// A Cluster is what a node knows of the other members.
type Cluster struct {
	Stats *node.Stats
	View  *members.View
	// Ring is nil before the node has one.
	Ring *ring.Ring
	// Policies is nil before the node has compared them.
	Policies  *policydiff.Report
	ClockSkew time.Duration
	// ExpectsOthers says that the node is ready, and that --join names other nodes.
	ExpectsOthers bool
	// IsIncompatible reports whether the node and a member cannot decode each other's messages.
	IsIncompatible func(members.Member) bool
}

// Findings returns the faults that node.Node.Warnings does not have.
func (c *Cluster) Findings() []health.Finding {
	return slices.Concat(c.alone(), c.disagreements(), c.strain())
}

func (c *Cluster) alone() []health.Finding {
	wasScaledDown := c.Stats.IsOnlyMember
	if len(c.View.Members) > 1 || !c.ExpectsOthers || wasScaledDown {
		return nil
	}
	var reasons []string
	for _, seed := range c.View.Seeds {
		if seed.State != members.SeedSelf && seed.Why != "" && !slices.Contains(reasons, seed.Why) {
			reasons = append(reasons, seed.Why)
		}
	}
	text := "This node has not reached any member named in --join, so it does not share counters with them. " + textlist.Join(reasons, 5, "; ")
	findings := []health.Finding{health.Alone.Holds(strings.TrimSpace(text))}
	if c.View.MetCluster != "" {
		text := "The cluster of " + c.View.MetCluster + " contacts this node, which serves apart from it. " +
			"To join it, restart this node with that cluster's --join. Otherwise remove this node's address there."
		findings = append(findings, health.OtherCluster.Holds(text).Of("alone"))
	}
	return findings
}

func (c *Cluster) disagreements() (findings []health.Finding) {
	self, _ := c.View.Get(c.View.Self)
	for _, m := range c.View.OtherPatience() {
		text := fmt.Sprintf("%s has --patience %v and this node has %v, so two nodes may decide for the same key.", m.Name, m.Patience, self.Patience)
		findings = append(findings, health.Patience.Advises(text).Of(m.Name))
	}
	for _, m := range c.View.Members {
		if c.IsIncompatible(m) {
			text := m.Name + " and this node cannot parse each other's messages, so a crash of either loses counters."
			findings = append(findings, health.Protocol.Advises(text).Of(m.Name))
		}
		isServingPeer := m.Name != self.Name && m.Live() && m.Serving
		if isServingPeer && c.Ring != nil && m.RingID != uint64(c.Ring.ID()) {
			findings = append(findings, health.Ring.Advises(m.Name+" and this node disagree about membership.").Of(m.Name))
		}
	}
	if c.Policies != nil && c.Policies.Others > 0 {
		text := fmt.Sprintf("This node's policies differ from those of %s, so a caller's limits depend on the node.",
			textlist.Count(c.Policies.Others, "member"))
		findings = append(findings, health.PoliciesDiffer.Advises(text))
	}
	if skew := c.ClockSkew.Abs(); skew > maxClockSkew {
		text := "The clock of this node or of another member is off by " + textlist.Roughly(skew) + ", so calendar windows may end at the wrong time."
		findings = append(findings, health.Clock.Advises(text))
	}
	return findings
}

// strain finds a lack of CPU, bandwidth or memory.
func (c *Cluster) strain() (findings []health.Finding) {
	s := c.Stats
	slow, lag := s.Slow, s.ReplicationLag
	if s.IsShortOfCPU { // that explains both, and has its own cause
		slow, lag = nil, 0
	}
	for _, m := range slow {
		text := fmt.Sprintf("%s is slow: %s of its responses took more than %s, which delays the checks that it decides.",
			m.Member, m.Percent(), textlist.Roughly(s.LateAfter))
		findings = append(findings, health.SlowMember.Advises(text).Of(m.Member).Times(m.Late))
	}
	if lag > maxReplicationLag {
		text := "Replication is " + textlist.Roughly(lag) + " behind, so a crash of this node would lose more hits than usual."
		findings = append(findings, health.ReplicationLag.Advises(text))
	}
	if s.FillAfterLeave > 1 {
		findings = append(findings, health.Headroom.Advises("If a member left now, this node would have to evict counters to take over its part."))
	}
	return findings
}
