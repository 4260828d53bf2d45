package node

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A member that stalls briefly but repeatedly delays the checks that it decides. It looks healthy
// to all others, and may not notice anything itself. So the nodes that forward to it compare its
// rate of late responses with that of the other members.

const (
	minLateFraction = 0.05 // a slow member has at least this fraction of late responses
	// A slow member is also late this many times as often as the best member. Otherwise this node
	// or the network is slow.
	lateTimes    = 3
	minResponses = 50 // fewer responses are no evidence
)

// lateAfter is when a response counts as late, beyond two round trips: 25 ms at patience 1.
func (c *Config) lateAfter() time.Duration { return c.Timers.CheckTimeout / 4 }

// ResponseCounts counts a member's responses to this node.
type ResponseCounts struct {
	Member    string
	Late, All uint64
}

func (a *ResponseCounts) lateFraction() float64 { return float64(a.Late) / float64(a.All) }

// Percent returns a text such as "12 %".
func (a *ResponseCounts) Percent() string { return fmt.Sprintf("%.0f %%", 100*a.lateFraction()) }

// slowMembers returns the members that are slow, sorted by name.
func slowMembers(all []ResponseCounts) (slow []ResponseCounts) {
	all = slices.DeleteFunc(all, func(a ResponseCounts) bool { return a.All < minResponses })
	if len(all) == 0 {
		return nil
	}
	best := slices.MinFunc(all, func(a, b ResponseCounts) int { return cmp.Compare(a.lateFraction(), b.lateFraction()) })
	for _, a := range all {
		if a.lateFraction() >= minLateFraction && (len(all) == 1 || a.lateFraction() >= lateTimes*best.lateFraction()) {
			slow = append(slow, a)
		}
	}
	slices.SortFunc(slow, func(a, b ResponseCounts) int { return cmp.Compare(a.Member, b.Member) })
	return slow
}

const (
	slowPeriod    = 10 * time.Second // the period over which responses are evaluated
	warnSlowEvery = 10 * time.Minute // the time between two warnings of the same member
)

// reportSlow finds the members that were recently slow, and warns about them.
func (lp *loop) reportSlow() {
	if !lp.due(&lp.slowCheckedAt, slowPeriod) {
		return
	}
	var all []ResponseCounts
	lp.contacts.eachLink(func(c *contact, l *peerLink) {
		late, responses := l.client.Stats().Latency.Above(lp.cfg.lateAfter() + 2*l.client.RoundTrip())
		all = append(all, ResponseCounts{c.name, late - l.responses.Late, responses - l.responses.All})
		l.responses = ResponseCounts{c.name, late, responses}
	})
	lp.loopStats.Slow = slowMembers(all)
	for _, slow := range lp.loopStats.Slow {
		if lp.mayWarn(slow.Member+" is slow", warnSlowEvery) {
			lp.log.Warn("peer is slow",
				"member", slow.Member, "late", slow.Percent(), "after", lp.cfg.lateAfter(),
				"hint", "check its CPU and the network")
		}
	}
}
