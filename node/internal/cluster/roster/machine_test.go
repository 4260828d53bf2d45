package roster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestALostMemberIsRemovedByTheMajority(t *testing.T) {
	c := newCluster(t, "abc")
	c.cutOff("c")
	c.run(RemoveAfter / 2)
	for _, name := range []string{"a", "b"} { // a deploy does not restart the wait
		c.leave(name)
		c.start(name, Roster{})
		c.run(2 * time.Second)
	}
	c.expect("ab", 2, 3, "c")
	if got := c.nodes["a"].Removals(c.membersOf("a"), []string{"c"}); !got[0].IsPlanned || got[0].In > RemoveAfter/2 || got[0].In < RemoveAfter/3 {
		t.Errorf("a plans %+v, want a removal in almost %v", got, RemoveAfter/2)
	}
	c.run(RemoveAfter / 2)
	c.expect("ab", 2, 2)
	c.expect("c", 1, 3, "a", "b")
	if got := c.nodes["c"].Removals(c.membersOf("c"), []string{"a"}); got[0].IsPlanned {
		t.Errorf("c plans %+v, want no removal", got)
	}
	clear(c.sides)
	c.run(time.Second)
	c.expect("abc", 3, 3)
}

func TestANewcomerReplacesAMissingMember(t *testing.T) {
	c := newCluster(t, "abc")
	c.stop("c", Member{})
	c.run(time.Minute)
	c.start("d", Roster{})
	c.run(ReplaceAfter - time.Second)
	c.expect("abd", 2, 3, "c")
	if got := c.nodes["a"].Removals(c.membersOf("a"), []string{"c"}); got[0].Replacement != "d" || got[0].In > 2*time.Second {
		t.Errorf("a plans %+v, want d to replace c in a second", got)
	}
	c.run(2 * time.Second)
	c.expect("abd", 3, 3)
}

func TestAProcessThatHasExitedIsReplacedAtOnce(t *testing.T) {
	c := newCluster(t, "abc")
	c.stop("c", Member{Exited: true})
	c.start("d", Roster{})
	c.run(2 * testSettle)
	c.expect("abd", 3, 3)
}

func TestAMinorityGainsNothingFromNewcomers(t *testing.T) {
	c := newCluster(t, "abcde")
	c.cutOff("defgh")
	for _, name := range []string{"f", "g", "h"} {
		c.start(name, Roster{})
	}
	c.run(time.Minute)
	c.leave("d")
	c.leave("e")
	c.run(time.Minute)
	c.expect("fgh", 2, 5, "a", "b", "c")
	c.expect("abc", 3, 5, "d", "e")
}

func TestAMemberThatIsRestartingOutlastsALoss(t *testing.T) {
	for _, lost := range []string{"a", "c"} {
		c := newCluster(t, "abc")
		c.leave("b")
		c.run(10 * time.Second)
		c.expect("ac", 2, 2)
		c.stop(lost, Member{})
		c.start("b", Roster{})
		c.run(time.Second)
		c.expect("b", 2, 3, lost)
	}
}

func TestScalingDownToOne(t *testing.T) {
	c := newCluster(t, "abcde")
	for left := 4; left > 0; left-- {
		c.leave(c.names()[left])
		c.expect("a", left, left)
		c.run(time.Second)
		c.expect("a", left, left)
	}
}

func TestMembersThatLeftTogetherAreNoSecondMajority(t *testing.T) {
	c := newCluster(t, "abc")
	c.nodes["a"].leaving, c.nodes["b"].leaving = true, true
	a, b := c.leave("a"), c.leave("b")
	c.cutOff("ab")
	c.start("a", a)
	c.start("b", b)
	c.run(time.Minute)
	c.expect("c", 1, 1)
	if c.count("a").IsMajority() {
		t.Errorf("a counts %+v, want a minority", c.count("a"))
	}
}

func TestMembersThatAreGoneNeedNoQuorum(t *testing.T) {
	c := newCluster(t, "abcde")
	c.stop("c", Member{})
	c.stop("d", Member{Removed: true})
	c.stop("e", Member{Removed: true})
	c.run(2 * testSettle)
	c.expect("ab", 2, 3, "c")
	c.run(RemoveAfter)
	c.expect("ab", 2, 2)
}

func TestTwoRostersBecomeOne(t *testing.T) {
	c := newCluster(t, "abc")
	c.start("x", rosterOf(1, "vwxyz")) // from an old disk
	c.start("y", rosterOf(2, "y"))
	c.run(2 * time.Second)
	c.expect("abcxy", 5, 5)
}

func TestAQuietClusterSendsNothing(t *testing.T) {
	c := newCluster(t, "abcde")
	for range 100 {
		if c.step(); len(c.packets) > 0 {
			t.Fatalf("at %v, %s sends %+v", c.now, c.packets[0].from, c.packets[0].message)
		}
	}
}

// Members join, leave and restart, while the network splits anew every few steps and delays and drops
// messages. So changes are concurrent, and are cut off at any point. Whenever each side has compared
// its rosters, at most one may be the majority.
func TestAtMostOneSideIsTheMajority(t *testing.T) {
	const rounds = 40
	changes := 0
	for seed := range uint64(seeds) {
		c := newCluster(t, "abcde"[:3+seed%3])
		c.rng = rand.New(rand.NewPCG(seed, 2))
		for round := range rounds {
			c.delay, c.loss = c.rng.Float64()*0.6, c.rng.Float64()*0.2
			c.disturb(fmt.Sprint("n", round))
			c.run(time.Duration(c.rng.IntN(5)) * testStep)
			c.split()
			if majorities := c.majorities(); len(majorities) > 1 {
				t.Fatalf("seed %d, round %d: the sides of %v are majorities; sides %v", seed, round, majorities, c.sides)
			}
		}
		for _, seat := range c.nodes[c.names()[0]].roster.Seats {
			changes += int(seat.Term) - 1
		}
	}
	if changes < seeds {
		t.Errorf("quorums have changed %d seats in %d runs, want more", changes, seeds)
	}
}

// disturb makes a random change. Nodes keep their disks.
func (c *cluster) disturb(newName string) {
	names := c.names()
	name := names[c.rng.IntN(len(names))]
	switch n := c.nodes[name]; c.rng.IntN(5) {
	case 0:
		if len(names) < 8 {
			c.sides[newName] = c.sides[name]
			c.start(newName, n.roster)
		}
	case 1:
		n.leaving = !n.leaving
	case 2:
		c.start(name, n.roster)
	default: // time passes, for some nodes more than for others
		for _, absent := range n.Holders() {
			if c.rng.IntN(2) == 0 && n.absentFor[absent] > 0 {
				n.absentFor[absent] += RemoveAfter
			}
		}
	}
}

func (c *cluster) split() {
	sides := 1 + c.rng.IntN(3)
	for _, name := range c.names() {
		c.sides[name] = c.rng.IntN(sides)
	}
}

// majorities returns a node of each side that is the majority by the merged rosters of its nodes.
func (c *cluster) majorities() (names []string) {
	seen := map[int]bool{}
	for _, name := range c.names() {
		if seen[c.sides[name]] {
			continue
		}
		seen[c.sides[name]] = true
		merged := c.nodes[name].roster
		for _, other := range slices.DeleteFunc(c.names(), func(other string) bool { return c.sides[other] != c.sides[name] }) {
			merged = merged.merge(c.nodes[other].roster)
		}
		if members := c.membersOf(name); merged.isQuorum(members, members.responds) {
			names = append(names, name)
		}
	}
	return names
}

// When a network partition heals, the members respond seconds before gossip lists them again.
func TestAnInheritedSeatOutlastsTheHealing(t *testing.T) {
	c := newCluster(t, "abcde")
	c.cutOff("de")
	c.dead = map[string]bool{"d": true, "e": true}
	c.leave("a")
	clear(c.sides)
	c.run(5 * time.Second)
	members := c.membersOf("b")
	if got := c.nodes["b"].Count(members, members.isBack); !got.IsMajority() {
		t.Errorf("b counts %+v while gossip lists d and e as dead, want a majority", got)
	}
	c.dead = nil
	c.run(testSettle)
	c.expect("bcde", 5, 5)
	c.run(spareSettles * testSettle)
	c.expect("bcde", 4, 4)
}

func TestANodeThatRestartsIsNoReplacement(t *testing.T) {
	c := newCluster(t, "abc")
	c.cutOff("c")
	c.leave("b")
	c.start("b", Roster{})
	c.run(testSettle / 2)
	if got := c.nodes["a"].Removals(c.membersOf("a"), []string{"c"}); got[0].Replacement != "" {
		t.Errorf("a plans %+v, want no replacement", got)
	}
}
