package usage

import (
	"cmp"
	"slices"
)

// When customers do not fit, as few rules as possible lose any, so that a flood of keys displaces only itself.

// A LoginTest reports whether a rule counts login names. Those are no customers: anyone can make them up.
type LoginTest func(Rule) bool

// Holds is false if the test is nil.
func (test LoginTest) Holds(r Rule) bool { return test != nil && test(r) }

// A ruleLoad is how many entries a rule has in the space for customers.
type ruleLoad struct {
	Rule
	entries   int
	isInexact bool
}

// A crowding says how much room is needed.
type crowding struct {
	isLogin LoginTest
	// part is how many entries a rule may have in any case.
	part int
	// The rules that give way should have wanted entries together. Those within their part join only to reach needed.
	wanted, needed int
}

// The reasons for a rule to give way, the strongest first.
const (
	limitsLogins = iota
	hasLostAlready
	exceedsItsPart
	hasNoReason
)

func (c crowding) reasonOf(l ruleLoad) int {
	switch {
	case c.isLogin.Holds(l.Rule):
		return limitsLogins
	case l.isInexact:
		return hasLostAlready
	case l.entries > c.part:
		return exceedsItsPart
	}
	return hasNoReason
}

// rulesThatGiveWay returns the rules whose entries may be dropped. Among equal reasons, the largest policy goes first, and
// in it the largest rule.
func (c crowding) rulesThatGiveWay(loads []ruleLoad) map[Rule]bool {
	reasons, ofPolicy := map[Rule]int{}, map[string]int{}
	for _, l := range loads {
		reasons[l.Rule] = c.reasonOf(l)
		ofPolicy[l.Policy] += l.entries
	}
	slices.SortFunc(loads, func(a, b ruleLoad) int {
		return cmp.Or(cmp.Compare(reasons[a.Rule], reasons[b.Rule]), cmp.Compare(ofPolicy[b.Policy], ofPolicy[a.Policy]),
			cmp.Compare(b.entries, a.entries), a.Compare(b.Rule))
	})
	chosen, entries := map[Rule]bool{}, 0
	for _, l := range loads {
		reason := reasons[l.Rule]
		if reason < exceedsItsPart || entries < c.needed || (reason == exceedsItsPart && entries < c.wanted) {
			chosen[l.Rule] = true
			entries += l.entries
		}
	}
	return chosen
}
