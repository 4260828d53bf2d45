package side

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// A silent member that others hear is only behind a failed link, and is not missing. node/links.go asks them.

// reportLinkAfter is how long a link must have failed before it counts.
const reportLinkAfter = time.Second

// A failedLink is a direction in which two members do not reach each other, while a third reaches
// both. This node is one of the three.
type failedLink struct{ from, to string }

// A linkFailure is what is known of a failedLink.
type linkFailure struct {
	relay       string
	since, last time.Duration // when the relay first and last reported that it hears the member
}

// persists reports whether the failure is more than a slow response, or a connection being opened.
func (f linkFailure) persists() bool { return f.last-f.since >= reportLinkAfter }

// SeenByOther records that a member which is silent here has responded to a relay, this long ago.
func (m *Machine) SeenByOther(now time.Duration, name, relay string, ago time.Duration) {
	e := m.about(name)
	e.vouchedUntil = max(e.vouchedUntil, now-ago+m.cfg.MaxSilence)
	m.LinkFailed(now, m.cfg.Self, name, relay)
}

// LinkFailed records that one member does not reach another, while a relay reaches both.
func (m *Machine) LinkFailed(now time.Duration, from, to, relay string) {
	link := failedLink{from, to}
	f, known := m.failedLinks[link]
	if !known || m.isRepaired(f) {
		f = linkFailure{relay: relay, since: now}
	}
	f.last = now
	m.failedLinks[link] = f
}

// HasFailedLinkTo reports whether this node has recently needed a relay to a member.
func (m *Machine) HasFailedLinkTo(name string) bool {
	_, hasFailed := m.failedLinks[failedLink{m.cfg.Self, name}]
	return hasFailed
}

// MayBeApart reports whether a member may be unable to return its entries.
func (m *Machine) MayBeApart() bool { return m.split != nil || m.hasFailedLink() }

func (m *Machine) isRepaired(f linkFailure) bool {
	return m.seen.Now-f.last > m.cfg.MaxSilence
}

func (m *Machine) hasFailedLink() bool {
	for _, f := range m.failedLinks {
		if f.persists() {
			return true
		}
	}
	return false
}

// LinkWarning names the links that have failed for reportLinkAfter, and forgets the repaired ones.
func (m *Machine) LinkWarning() string {
	maps.DeleteFunc(m.failedLinks, func(_ failedLink, f linkFailure) bool { return m.isRepaired(f) })
	var list []string
	for link, f := range m.failedLinks {
		if f.persists() {
			to, _ := m.seen.View.Get(link.to)
			relay := f.relay
			if link.from != m.cfg.Self { // only the sender knows which member it has chosen
				relay = "another member"
			}
			list = append(list, fmt.Sprintf("%s cannot reach %s at %s, so %s relays its checks",
				link.from, link.to, cmp.Or(to.PeerAddr, "its peer port"), relay))
		}
	}
	if len(list) == 0 {
		return ""
	}
	slices.Sort(list)
	return fmt.Sprintf("A network link has failed: %s. Those checks take longer. Check the routes and the firewall between these nodes.",
		textlist.Join(list, 3, "; "))
}
