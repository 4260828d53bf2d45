package roster

import (
	"testing"
	"time"
)

// startNamesake starts another node under a member's name.
func (c *cluster) startNamesake(name string) {
	c.start(name, Roster{})
	c.nodes[name].id = c.starts
}

func TestANamesakeNeedsAQuorumOrAnOperator(t *testing.T) {
	c := newCluster(t, "abc")
	c.startNamesake("b")
	c.run(time.Second)
	c.expect("abc", 3, 3)
	c.cutOff("c")
	c.startNamesake("b")
	c.run(2 * RestartWithin)
	c.expect("ab", 1, 3, "b", "c")
	if members := c.membersOf("a"); !c.nodes["a"].IsNamesake("b", members) || c.nodes["a"].IsNamesake("a", members) {
		t.Error("IsNamesake() is not true for b alone")
	}
	c.nodes["a"].Remove("b", c.membersOf("a"))
	c.run(time.Second)
	c.expect("ab", 2, 3, "c")
}

func TestANamesakeSucceedsAHolderThatHasClosedItsConnections(t *testing.T) {
	for closed, want := range map[uint64]uint64{0: 7, 7: 8, 9: 7} {
		r := seatsOf("abc")
		r.Seats[1].ID = 7
		s := newSolo(r, serving("a"))
		s.members["b"] = Member{ID: 8, ClosedID: closed, Responds: true, Heard: true}
		if s.run(testStep); s.roster.Seats[1].ID != want {
			t.Errorf("after %d has closed its connections, the seat is %+v, want the ID %d", closed, s.roster.Seats[1], want)
		}
	}
}

func TestLaterNodesInheritADeparture(t *testing.T) {
	for _, isGraceful := range []bool{true, false} {
		c := newCluster(t, "abc")
		if isGraceful {
			c.leave("a")
		} else {
			c.stop("a", Member{Exited: true})
		}
		c.stop("b", Member{})
		c.run(RestartWithin - time.Second)
		c.expect("c", 1, 3, "a", "b")
		c.run(2 * time.Second)
		clear(c.ended)
		c.start("d", Roster{})
		c.run(time.Second)
		c.expect("cd", 1, 2, "b")
		if d := c.nodes["d"]; d.Expects("a") || !d.Expects("b") {
			t.Errorf("d expects a: %v, and b: %v; want only b", d.Expects("a"), d.Expects("b"))
		}
	}
}

func TestAMemberThatIsBackHasNotDeparted(t *testing.T) {
	c := newCluster(t, "abcde")
	c.cutOff("cde")
	c.nodes["a"].Remove("c", c.membersOf("a"))
	c.run(time.Second)
	c.expect("ab", 2, 4, "d", "e")
	clear(c.sides)
	c.run(time.Second)
	c.cutOff("cde")
	c.expect("ab", 2, 5, "c", "d", "e")
}

func TestARemovalInAMinorityEndsTheWaitForThoseAway(t *testing.T) {
	for responding, want := range map[string]bool{"ab": false, "abc": true} {
		s := newSolo(seatsOf("abcdE"), serving(responding))
		s.run(testStep)
		if s.Remove("d", s.members); s.Expects("e") != want || s.Expects("d") {
			t.Errorf("with %s, Remove(d) leaves %+v; want e to be expected: %v", responding, s.roster, want)
		}
	}
}

func TestAProposedHolderIsExpectedUntilItDeparts(t *testing.T) {
	s := newSolo(seatsOf("abc").propose(map[int]string{3: "d"}, nil), serving("a"))
	if !s.Expects("d") {
		t.Error("Expects(d) = false while it is proposed")
	}
	s.members["d"] = Member{Left: true, Responds: true} // its last response is recent
	if s.run(testStep); s.Expects("d") {
		t.Error("Expects(d) = true after it has left")
	}
}

func TestHalfOfTheSeatsPassOnceAllHaveNamesakes(t *testing.T) {
	c := newCluster(t, "abcd")
	c.stop("d", Member{})
	c.startNamesake("c")
	c.run(time.Second)
	c.expect("abc", 2, 4, "c", "d")
	c.startNamesake("d")
	c.run(time.Second)
	c.expect("abcd", 4, 4)
}
