package side

import (
	"fmt"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/startup"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// This file tells the operator which members are missing, what that means for limits, and what to do.

// An Absentee is a member of the roster that does not respond.
type Absentee struct {
	roster.Removal
	HasExited bool // its process has certainly ended, so it is behind no network partition
}

// Missing returns the members of Count.Missing.
func (m *Machine) Missing() (list []Absentee) {
	for _, r := range m.roster.Removals(m.roster.members, m.count.Missing) {
		list = append(list, Absentee{r, m.about(r.Name).exitedRun != 0})
	}
	return list
}

// Outlook says what will become of a missing member.
func Outlook(r roster.Removal) string {
	if !r.IsPlanned {
		return r.Name + " will not be removed automatically, because this node is not in the majority"
	}
	in := (r.In + time.Second - 1).Truncate(time.Second)
	if r.Replacement != "" {
		return r.Name + " will be replaced by " + r.Replacement + " in " + in.String()
	}
	return r.Name + " will be removed in " + in.String() + ", or sooner if a new node joins"
}

// limitsInMinority is what a minority means for limits.
const limitsInMinority = "Rules with on_split deny count nothing, so failure_mode allows or denies all their checks. " +
	"Rules with on_split share admit only a fraction of each limit."

// MissingWarning returns "" unless members are missing, or may be.
func (m *Machine) MissingWarning() string {
	texts := []string{m.describeLostCounters(), m.describeMissing()}
	if m.count.IsWhole() {
		texts = []string{m.describeGuess(), m.describeLostCounters()}
	}
	return strings.TrimSpace(strings.Join(texts, " "))
}

// describeMissing reports the members of the roster that do not respond.
func (m *Machine) describeMissing() string {
	side := m.count
	if side.IsWhole() {
		return ""
	}
	cause := "dead, the process has exited"
	var outlooks, namesakes []string
	for _, absent := range m.Missing() {
		outlooks = append(outlooks, Outlook(absent.Removal))
		if !absent.HasExited {
			cause = "dead, or behind a network partition"
		}
		if m.roster.members[absent.Name].Responds && m.roster.IsNamesake(absent.Name, m.roster.members) {
			namesakes = append(namesakes, absent.Name)
		}
	}
	text := fmt.Sprintf("No response from %s (%s). This node reaches %d of %d members. ", textlist.Names(side.Missing), cause, side.Ours, side.Whole)
	if side.IsMajority() {
		return text + "Each rule's on_split applies. Restart or replace the missing nodes, or repair the network. " +
			textlist.Join(outlooks, 3, "; ") + "."
	}
	text += "It is in the minority. " + limitsInMinority
	if len(namesakes) > 0 {
		text += " The new " + textlist.Names(namesakes) + " cannot count while an earlier node of that name may be running."
	}
	return text + " Repair the network, or restart the missing nodes on their own machines. If they are gone for good, run: " +
		forgetCommand(side.Missing)
}

func forgetCommand(names []string) string { return "stint forget " + strings.Join(names, " ") }

// describeGuess reports that the nodes know the other side of a network partition only from --join.
func (m *Machine) describeGuess() string {
	const remedy = " Start the other nodes, repair the network, or correct --join. If there are no others, restart this node with --first."
	silent := fmt.Sprintf("No node responds at %d of the addresses in --join. ", m.seen.View.SilentSeeds)
	switch s := m.findSplit(); {
	case s != nil && s.Whole == 0:
		return "This node has found no other node through --join, and has no roster that says how many there are. " +
			"Rules with on_split deny or share count nothing, so failure_mode allows or denies all their checks." + remedy
	case s != nil && m.IsAlone():
		return "This node has reached no other node in --join, so it counts as the minority of a network partition. " + limitsInMinority + remedy
	case s != nil && m.cfg.Stored.FormerSeats > 0:
		return fmt.Sprintf("Under its last host name, this node was one of %d members. ", m.cfg.Stored.FormerSeats) +
			"The nodes that have started count as the minority of a network partition. " + limitsInMinority + remedy
	case s != nil:
		return silent + "The nodes that have started count as the minority of a network partition. " + limitsInMinority + remedy
	}
	return m.describeProvisional()
}

// describeProvisional reports a new cluster beside which another may be running. A refused connection usually
// means that nothing runs, but a firewall can refuse it too.
func (m *Machine) describeProvisional() string {
	awaited := m.seen.View.Awaited
	if stored := m.cfg.Stored; stored.Cluster != 0 && !stored.Exists() { // under new host names, the nodes know only their cluster's ID
		awaited.Silent = m.seen.View.SilentSeeds
		awaited.Count = max(awaited.Count, awaited.Silent)
	}
	isDoubtful := awaited.Silent > 0 || (awaited.Count > 0 && 2*awaited.Count >= awaited.Of)
	if !isDoubtful || m.start.mode != startup.Cold || !m.hasStartedRecently() {
		return ""
	}
	return fmt.Sprintf("No node responds at %d of the addresses in --join. ", awaited.Count) +
		"The nodes have started without a roster, and count as the whole cluster. " +
		"If others run behind a network partition, both sides admit the whole limit until they meet. " +
		"Start the other nodes, repair the network, or correct --join."
}

// RejectionWarning reports a seed that rejects the nodes of a provisional cluster which already serves.
func (m *Machine) RejectionWarning() string {
	rejection := m.seen.View.Awaited.Rejection
	if rejection == "" || m.phase != serving {
		return ""
	}
	return "A node in --join has never been a member, and may count its own limits in another cluster. " + rejection +
		". If it should stay apart, remove its address from --join."
}

// hasStartedRecently is true for as long as a majority would wait for a member that was missing at the start.
func (m *Machine) hasStartedRecently() bool { return m.servedFor() < roster.RemoveAfter }

// describeLostCounters reports the members that have not brought their snapshots back after a full restart.
func (m *Machine) describeLostCounters() string {
	names := m.roster.unreturned
	if len(names) == 0 || !m.hasStartedRecently() {
		return ""
	}
	text := "The cluster has restarted without " + textlist.Names(names) +
		". Counters that were stored only there have restarted at zero, so callers can exceed their limits."
	if !m.count.IsWhole() { // describeMissing says what to do
		return text
	}
	return text + " Start those nodes with their --data. If they are gone for good, run: " + forgetCommand(names)
}
