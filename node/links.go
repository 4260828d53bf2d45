package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// A member that is silent may only be behind a failed link. Its checks are then relayed, and limits
// stay exact, so on_split must not apply. Before a silent member counts as missing (split.go), the
// node therefore asks others whether they hear it:
//
//	a ──Seek b──► c      b has not responded to a for half the time that makes it missing
//	a ◄──Seen b── c      only if b responds to c
//
// The member that has replied also relays returns (relay.go). A relay may drop them, so the nodes
// expect merges until the link works.

// maxSeekHelpers is how many members are asked about a silent one at a time. They are picked anew
// each time.
const maxSeekHelpers = 3

// A failedLink is a direction in which two members do not reach each other, while a third reaches
// both. This node is one of the three.
type failedLink struct{ from, to string }

// A linkFailure is what is known of a failedLink.
type linkFailure struct {
	relay       string
	since, last time.Duration // when the relay first and last reported that it hears the member
}

// persists reports whether the failure is more than a slow response, or a connection being opened.
func (f linkFailure) persists() bool { return f.last-f.since >= reportFaultAfter }

// lastResponse returns when a member last responded to this node, or the zero time. While heartbeats
// are slow, the time is later by as much as the member may be silent.
func (lp *loop) lastResponse(c *contact) time.Time {
	if l := c.link.Load(); l != nil {
		return l.client.LastHeard().Add(lp.machine.HeartbeatSlack())
	}
	return time.Time{}
}

// isQuiet reports whether a member has been silent for long enough to ask others about it.
func (lp *loop) isQuiet(name string) bool {
	silence := time.Since(lp.lastResponse(lp.contacts.get(name)))
	if lp.machine.SlackEndsSoon() { // the reply must be there before it does
		silence = min(silence, lp.maxSilence) + lp.machine.HeartbeatSlack() // min prevents an overflow
	}
	return silence > lp.maxSilence/2
}

// seekQuietMembers asks other members about those that are silent, although gossip lists them as live
// or a return waits for them. After a split, holds arrive seconds before gossip lists their holders.
func (lp *loop) seekQuietMembers() {
	isQuiet := func(m members.Member) bool {
		return m.Name != lp.cfg.Name && (m.Live() || lp.machine.ReturnsTo(m.Name)) && lp.isQuiet(m.Name)
	}
	if !slices.ContainsFunc(lp.view.Members, isQuiet) {
		return
	}
	var quiet, helpers []string
	for _, m := range lp.view.Members {
		switch {
		case isQuiet(m):
			quiet = append(quiet, m.Name)
		case m.Name != lp.cfg.Name && m.Live() && m.Serving:
			helpers = append(helpers, m.Name)
		}
	}
	for _, name := range quiet {
		for range min(len(helpers), maxSeekHelpers) {
			lp.nextHelper++
			lp.post(helpers[lp.nextHelper%len(helpers)], &control.Seek{Name: name})
		}
	}
}

// answerSeek tells a member that this node hears the one that it does not.
func (lp *loop) answerSeek(from string, seek *control.Seek) {
	if _, known := lp.view.Get(seek.Name); !known || lp.isQuiet(seek.Name) {
		return
	}
	silence := max(time.Since(lp.lastResponse(lp.contacts.get(seek.Name))), 0)
	lp.post(from, &control.Seen{Name: seek.Name, Ago: silence})
	lp.recordFailedLink(failedLink{from, seek.Name}, lp.cfg.Name)
}

// recordSeen records that another member hears one that this node does not.
func (lp *loop) recordSeen(by string, seen *control.Seen) {
	if _, known := lp.view.Get(seen.Name); !known {
		return
	}
	c := lp.contacts.get(seen.Name)
	if at := time.Now().Add(-seen.Ago); at.After(c.seenByOthersAt) {
		c.seenByOthersAt = at
	}
	lp.recordRelay(seen.Name, by)
	lp.recordFailedLink(failedLink{lp.cfg.Name, seen.Name}, by)
}

func (lp *loop) recordFailedLink(link failedLink, relay string) {
	f, known := lp.failedLinks[link]
	if !known || lp.isRepaired(f) {
		f = linkFailure{relay: relay, since: lp.lastTick}
	}
	f.last = lp.lastTick
	lp.failedLinks[link] = f
}

func (lp *loop) isRepaired(f linkFailure) bool {
	return lp.lastTick-f.last > lp.maxSilence
}

func (lp *loop) hasFailedLink() bool {
	for _, f := range lp.failedLinks {
		if f.persists() {
			return true
		}
	}
	return false
}

// linkWarning names the links that have failed for reportFaultAfter, and forgets the repaired ones.
func (lp *loop) linkWarning() string {
	maps.DeleteFunc(lp.failedLinks, func(_ failedLink, f linkFailure) bool { return lp.isRepaired(f) })
	var list []string
	for link, f := range lp.failedLinks {
		if f.persists() {
			to, _ := lp.view.Get(link.to)
			list = append(list, fmt.Sprintf("%s cannot reach %s at %s, so %s relays its checks",
				link.from, link.to, cmp.Or(to.PeerAddr, "its peer port"), f.relay))
		}
	}
	if len(list) == 0 {
		return ""
	}
	slices.Sort(list)
	return fmt.Sprintf("A network link has failed: %s. Those checks take longer. Check the routes and the firewall between these nodes.",
		textlist.Join(list, 3, "; "))
}
