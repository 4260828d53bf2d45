package hold_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// scenarioExpect reads an "expect" command: what must be true at that time.
func scenarioExpect(t *testing.T, line int, words []string, num func(int) int) func(p *play) {
	want := strings.Join(words[1:], " ")
	last := func() int { return num(len(words)) }
	switch words[0] {
	case "holder": // exactly this one
		return func(p *play) {
			var holders []string
			for _, n := range p.simulation.alive() {
				if n.holds(0) && !n.paused {
					holders = append(holders, n.name)
				}
			}
			if got := strings.Join(holders, " "); got != want {
				p.failf("holders = %q, want %q", got, want)
			}
		}
	case "state":
		return func(p *play) {
			if _, s := p.nodes[words[1]].machine.Hold(0); s.String() != words[2] {
				p.failf("the state of %s is %v, want %s", words[1], s, words[2])
			}
		}
	case "route":
		return func(p *play) {
			r := p.nodes[words[1]].machine.Route(0)
			if got := strings.TrimSpace(r.Kind.String() + " " + r.To); got != strings.Join(words[2:], " ") {
				p.failf("the route at %s is %q, want %q", words[1], got, words[2:])
			}
		}
	case "replica":
		return func(p *play) {
			for _, n := range p.simulation.alive() {
				if n.holds(0) && n.machine.Explain(0).Replica != words[1] {
					p.failf("%s has the replica %q, want %s", n.name, n.machine.Explain(0).Replica, words[1])
				}
			}
		}
	case "has": // has NAME N: the node's entries count N hits
		n := num(3)
		return func(p *play) {
			if got := p.nodes[words[1]].partitions[0].entries.total(0); got != n {
				p.failf("%s counts %d, want %d", words[1], got, n)
			}
		}
	case "admitted", "failed", "longest", "holds", "lost", "requests":
		lowerBound, upperBound := 0, last()
		switch {
		case len(words) == 2:
			lowerBound = upperBound
		case words[1] == "to":
		case len(words) == 4 && words[2] == "to":
			lowerBound = num(2)
		default:
			t.Fatalf("line %d: %v: want N, `to N` or `M to N`", line+1, words)
		}
		return func(p *play) {
			got := p.count(words[0])
			if got < lowerBound || got > upperBound {
				p.failf("%s = %d, want %d to %d", words[0], got, lowerBound, upperBound)
			}
		}
	case "one":
		if want != "decider" {
			break
		}
		return func(p *play) {
			if len(p.lateDecisions) > 0 {
				p.failf("two decided: %s", p.lateDecisions[0])
			}
		}
	case "why":
		reasons := []hold.Reason{hold.ReasonInitial, hold.ReasonHandedOver, hold.ReasonClaimedWithReplica, hold.ReasonClaimedWithoutReplica, hold.ReasonResumed}
		i := slices.IndexFunc(reasons, func(y hold.Reason) bool { return y.String() == words[1] })
		if i < 0 {
			break
		}
		n := num(3)
		return func(p *play) {
			if got := p.claims[reasons[i]]; got != n {
				p.failf("%d times %s, want %d", got, words[1], n)
			}
		}
	}
	t.Fatalf("line %d: unknown expectation %v", line+1, words)
	return nil
}

// count returns a number that the simulation keeps.
func (p *play) count(what string) int {
	switch what {
	case "admitted":
		return p.admitted[0][0]
	case "failed":
		return p.failures
	case "requests":
		return p.sentMessages["ClaimRequest"]
	case "longest":
		return int((p.longestWait + ms - time.Nanosecond) / ms)
	case "holds": // how often the partition got a new holder
		n := 0
		for _, k := range p.claims {
			n += k
		}
		return n
	}
	lost := p.spent[0][0]
	for _, n := range p.simulation.alive() {
		if n.holds(0) {
			return lost - n.partitions[0].entries.total(0)
		}
	}
	return lost
}
