package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// This file tells the operator which members are missing, what that means for limits, and what to do.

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

	hasNamesake bool // another node responds under its name
}

func (lp *loop) missingMembers() (list []MissingMember) {
	for _, r := range lp.roster.Removals(lp.roster.members, lp.side.Missing) {
		c := lp.contacts.get(r.Name)
		m := MissingMember{Name: r.Name, Replacement: r.Replacement, HasExited: c.exitedRun != 0}
		m.hasNamesake = lp.roster.members[r.Name].Responds && lp.roster.IsNamesake(r.Name, lp.roster.members)
		if r.IsPlanned {
			m.RemovedInMS = new(r.In.Milliseconds())
		}
		list = append(list, m)
	}
	return list
}

// Outlook says for an operator what will become of the member.
func (m MissingMember) Outlook() string {
	if m.RemovedInMS == nil {
		return m.Name + " will not be removed automatically, because this node is not in the majority"
	}
	in := (time.Duration(*m.RemovedInMS)*time.Millisecond + time.Second - 1).Truncate(time.Second)
	if m.Replacement != "" {
		return m.Name + " will be replaced by " + m.Replacement + " in " + in.String()
	}
	return m.Name + " will be removed in " + in.String() + ", or sooner if a new node joins"
}

// limitsAreOff is what a minority means for limits.
const limitsAreOff = "Limits are off for rules with on_split deny, whose checks failure_mode decides. " +
	"Rules with on_split share admit only a fraction of each limit."

func (lp *loop) missingWarning() string {
	texts := []string{lp.describeLostCounters(), lp.describeMissing()}
	if lp.side.IsWhole() {
		texts = []string{lp.describeGuess(), lp.describeLostCounters()}
	}
	text := strings.TrimSpace(strings.Join(texts, " "))
	if lp.warningTimers.missing.Observe(lp.lastTick, text != "") < reportFaultAfter/2 || lp.Phase() != Serving {
		return ""
	}
	return text
}

// describeMissing reports the members of the roster that do not respond.
func (lp *loop) describeMissing() string {
	side := lp.side
	if side.IsWhole() {
		return ""
	}
	cause := "dead, the process has exited"
	var outlooks, namesakes []string
	for _, m := range lp.missingMembers() {
		outlooks = append(outlooks, m.Outlook())
		if !m.HasExited {
			cause = "dead, or behind a network partition"
		}
		if m.hasNamesake {
			namesakes = append(namesakes, m.Name)
		}
	}
	text := fmt.Sprintf("No response from %s (%s). This node reaches %d of %d members. ", textlist.Names(side.Missing), cause, side.Ours, side.Whole)
	if side.IsMajority() {
		return text + "Each rule's on_split applies. Restart or replace the missing nodes, or repair the network. " +
			textlist.Join(outlooks, 3, "; ") + "."
	}
	text += "It is in the minority. " + limitsAreOff
	if len(namesakes) > 0 {
		text += " The new " + textlist.Names(namesakes) + " cannot count while an earlier node of that name may be running."
	}
	return text + " Repair the network, or restart the missing nodes on their own machines. If they are gone for good, run: " +
		forgetCommand(side.Missing)
}

func forgetCommand(names []string) string { return "stint forget " + strings.Join(names, " ") }

// describeGuess reports that the nodes know the other side of a network partition only from --join.
func (lp *loop) describeGuess() string {
	const remedy = " Start the other nodes, repair the network, or correct --join. If there are no others, restart this node with --first."
	silent := fmt.Sprintf("No node responds at %d of the addresses in --join. ", lp.view.SilentSeeds)
	switch s := lp.findSplit(); {
	case s != nil && s.whole == 0:
		return "This node has found no other node through --join, and has no roster that says how many there are. " +
			"Limits are off for rules with on_split deny or share, whose checks failure_mode decides." + remedy
	case s != nil && lp.beganAlone:
		return "This node has reached no other node in --join, so it counts as the minority of a network partition. " + limitsAreOff + remedy
	case s != nil:
		return silent + "The nodes that have started count as the minority of a network partition. " + limitsAreOff + remedy
	case lp.roster.isGuessed && lp.view.SilentSeeds > 0 && lp.hasStartedRecently():
		return silent + "The nodes have started without a roster, and count as the whole cluster. " +
			"If others run behind a network partition, both sides admit the whole limit. Repair the network, or correct --join."
	}
	return ""
}

// hasStartedRecently is true for as long as a majority would wait for a member that was missing at the start.
func (lp *loop) hasStartedRecently() bool { return time.Since(lp.servingSince) < roster.RemoveAfter }

// describeLostCounters reports the members that have not brought their snapshots back after a full restart.
func (lp *loop) describeLostCounters() string {
	names := lp.roster.unreturned
	if len(names) == 0 || !lp.hasStartedRecently() {
		return ""
	}
	text := "The cluster has restarted without " + textlist.Names(names) +
		". Counters that were stored only there have restarted at zero, so callers can exceed their limits."
	if !lp.side.IsWhole() { // describeMissing says what to do
		return text
	}
	return text + " Start those nodes with their --data. If they are gone for good, run: " + forgetCommand(names)
}

// dropReturned takes the members that are back, removed or replaced out of rosterState.unreturned.
func (lp *loop) dropReturned() {
	r := &lp.roster
	areAllReplaced := lp.side.IsWhole() && len(r.holders) > len(r.formerPeers)
	r.unreturned = slices.DeleteFunc(r.unreturned, func(name string) bool {
		return areAllReplaced || r.members[name].Responds || lp.contacts.get(name).removed
	})
}
